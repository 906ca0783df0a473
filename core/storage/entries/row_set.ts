/** A set of rows, with one bit for each. */

export class RowSet {
  #bits = new Uint8Array(0);

  add(row: number): void {
    if (row >> 3 >= this.#bits.length) {
      const grown = new Uint8Array(2 * (row >> 3) + 1);
      grown.set(this.#bits);
      this.#bits = grown;
    }
    this.#bits[row >> 3]! |= 1 << (row & 7);
  }

  has(row: number): boolean {
    return ((this.#bits[row >> 3] ?? 0) & 1 << (row & 7)) !== 0;
  }
}
