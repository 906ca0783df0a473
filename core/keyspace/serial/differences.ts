/** The messages that say what a stream loses when it is converted for another server. */

export const STREAM_DIFFERENCES = {
  producers: "the IDs by which XADD IDMP finds duplicates are left out",
  window: "the settings of XCFGSET are left out",
  released: 'entries released by XNACK go to a consumer named "", and can be claimed at once',
} as const;
