/** A line of the soak's report. */

export interface Finding {
  readonly what: string;
  readonly measured: string;
  readonly goal?: { readonly text: string; readonly isMet: boolean };
}
