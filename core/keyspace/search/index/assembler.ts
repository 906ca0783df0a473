/**
 * A small assembler for the WebAssembly kernels of vector search. An instruction is a function from the code of its
 * operands to its own code, so a kernel reads as nested expressions, and needs no compiler.
 */

/** WebAssembly instructions in their binary format. Operands come first, as on a stack machine. */
export type Code = readonly number[];

/** The unit in which a WebAssembly memory grows. */
export const WASM_PAGE_BYTES = 1 << 16;

const TYPES = { i32: 0x7f, f32: 0x7d, v128: 0x7b };
const END = 0x0b;

/** Encodes a signed LEB128 number. */
function signed(value: number): Code {
  const rest = value >> 7;
  const isLast = rest === (value & 0x40 ? -1 : 0);
  return isLast ? [value & 0x7f] : [value & 0x7f | 0x80, ...signed(rest)];
}

function unsigned(value: number): Code {
  return value < 0x80 ? [value] : [value & 0x7f | 0x80, ...unsigned(value >>> 7)];
}

type Instruction = (...operands: Code[]) => Code;

function scalar(opcode: number): Instruction {
  return (...operands) => [...operands.flat(), opcode];
}

function simd(opcode: number): Instruction {
  return (...operands) => [...operands.flat(), 0xfd, ...unsigned(opcode)];
}

/** A load or store ends with a hint at its alignment, and a constant that is added to its address. */
function loading(instruction: Instruction): (address: Code, offset?: number) => Code {
  return (address, offset = 0) => [...instruction(address), 0, ...unsigned(offset)];
}

function storing(instruction: Instruction): (address: Code, offset: number, value: Code) => Code {
  return (address, offset, value) => [...instruction(address, value), 0, ...unsigned(offset)];
}

export const i32 = {
  store: storing(scalar(0x36)),
  store8: storing(scalar(0x3a)),
  isBelow: scalar(0x49),
  add: scalar(0x6a),
  or: scalar(0x72),
  shiftLeft: scalar(0x74),
};
export const v128 = {
  zero: [...simd(12)(), ...new Uint8Array(16)],
  load: loading(simd(0)),
  load16x4Signed: loading(simd(3)),
  load16x4Unsigned: loading(simd(4)),
  store: storing(simd(11)),
  load32: loading(simd(92)),
  and: simd(78),
  or: simd(80),
  select: simd(82),
};
export const i8x16 = {
  splat: simd(15),
  add: simd(110),
  /** `relaxed_swizzle`: looks 16 indexes up in a table of 16 bytes. All processors agree on indexes below 16. */
  lookUp: simd(256),
};
/** `extend` widens the lower half of the lanes, and `extendHigh` the upper half. */
export const i16x8 = {
  extendSigned: simd(135),
  extendUnsigned: simd(137),
  extendHighUnsigned: simd(138),
  shiftRight: simd(141),
  add: simd(142),
};
export const i32x4 = {
  splat: simd(17),
  /** Gathers the highest bit of each lane in an integer. */
  bitmask: simd(164),
  extendSigned: simd(167),
  extendUnsigned: simd(169),
  extendHighUnsigned: simd(170),
  shiftLeft: simd(171),
  shiftRight: simd(173),
  /** Picks four lanes. Those of `a` are numbered 0 to 3, and those of `b` 4 to 7. */
  shuffle(a: Code, b: Code, lanes: readonly number[]): Code {
    return [...simd(13)(a, b), ...lanes.flatMap((lane) => [0, 1, 2, 3].map((byte) => 4 * lane + byte))];
  },
};
export const f32x4 = {
  splat: simd(19),
  isGreater: simd(68),
  abs: simd(224),
  add: simd(228),
  subtract: simd(229),
  multiply: simd(230),
  fromIntegers: simd(250),
};
export const f64x2 = { add: simd(240), subtract: simd(241), multiply: simd(242) };

/** A 32-bit integer. */
export function constant(value: number): Code {
  return [0x41, ...signed(value)];
}

/** A parameter or local variable. As code, it reads its value. */
export type Variable = Code & { readonly index: number };

export function set(variable: Variable, value: Code): Code {
  return [...value, 0x21, ...unsigned(variable.index)];
}

export function increase(variable: Variable, amount: number): Code {
  return set(variable, i32.add(variable, constant(amount)));
}

/** A loop that counts from 0 to before `end`. It runs at least once. */
export function loop(counter: Variable, end: Code, step: number, body: readonly Code[]): Code {
  const begin = [0x03, 0x40];
  const repeat = [...i32.isBelow(counter, end), 0x0d, 0];
  return [set(counter, constant(0)), begin, ...body, increase(counter, step), repeat, END].flat();
}

/** A WebAssembly function without a result. Its parameters must be declared before its local variables. */
export class Routine {
  readonly #parameters: number[] = [];
  readonly #locals: number[] = [];

  parameter(type: keyof typeof TYPES): Variable {
    return this.#declare(this.#parameters, TYPES[type]);
  }

  /** Declares a local variable, which begins as zero. */
  local(type: keyof typeof TYPES): Variable {
    return this.#declare(this.#locals, TYPES[type]);
  }

  #declare(types: number[], type: number): Variable {
    const index = this.#parameters.length + this.#locals.length;
    types.push(type);
    return Object.assign([0x20, ...unsigned(index)], { index });
  }

  /**
   * Returns a module that consists of this function, for {@link instantiate}.
   *
   * @param pagesMin the least size of the memory. Deno checks the bounds of each access by instructions, and needs half
   * as many for an offset that lies within this size.
   */
  assemble(statements: readonly Code[], pagesMin = 1): WebAssembly.Module {
    const sized = (code: Code) => [...unsigned(code.length), ...code];
    const name = (text: string) => sized([...text].map((letter) => letter.charCodeAt(0)));
    const sectionOfOne = (id: number, item: Code) => [id, ...sized([1, ...item])];
    const header = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
    const types = sectionOfOne(1, [0x60, ...sized(this.#parameters), 0]);
    const imports = sectionOfOne(2, [...name("index"), ...name("memory"), 2, 0, ...unsigned(pagesMin)]);
    const functions = sectionOfOne(3, [0]);
    const exports = sectionOfOne(7, [...name("kernel"), 0, 0]);
    const locals = [...unsigned(this.#locals.length), ...this.#locals.flatMap((type) => [1, type])];
    const code = sectionOfOne(10, sized([...locals, ...statements.flat(), END]));
    return new WebAssembly.Module(new Uint8Array([header, types, imports, functions, exports, code].flat()));
  }
}

/** Returns the function of an assembled module, working on this memory. */
export function instantiate<F>(module: WebAssembly.Module, memory: WebAssembly.Memory): F {
  return new WebAssembly.Instance(module, { index: { memory } }).exports.kernel as F;
}

/** Lets the memory grow to at least this size, and returns its buffer. Growth detaches the former buffer. */
export function grown(memory: WebAssembly.Memory, bytes: number): ArrayBufferLike {
  const missing = bytes - memory.buffer.byteLength;
  if (missing > 0) memory.grow(Math.ceil(missing / WASM_PAGE_BYTES));
  return memory.buffer;
}
