/** The one exception to the rule that an uncaught error ends the process: see `core/rpc/containment.ts`. */

let contain = (_error: unknown): boolean => false;

/** Sets the function that gets each uncaught error first. It returns true if it has dealt with the error. */
export function onUncaught(handler: (error: unknown) => boolean): void {
  contain = handler;
}

/** Tries to contain an uncaught error. Returns false if the process must end. */
export function tryToContain(error: unknown): boolean {
  return contain(error);
}
