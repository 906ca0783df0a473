/** What Redis 8 stores and kv does not, in the words of an import's messages. */

export const STREAM_DIFFERENCES = {
  producers: "the IDs by which XADD IDMP finds duplicates are left out",
  released: 'entries released by XNACK go to a consumer named "", and can be claimed at once',
  deliveries: "a count of deliveries is cut to 2^53 - 1",
} as const;
