/** Wraps a method for all instances, until the result is disposed of. */

type Methods<Name extends string> = Record<Name, (...args: never[]) => unknown>;

/** Calls `instead` in place of the method. It may `proceed` with the call, also later. */
export function intercept<Name extends string, Self extends Methods<Name>>(
  prototype: Self,
  name: Name,
  instead: (
    proceed: () => ReturnType<Self[Name]>,
    self: Self,
    args: Parameters<Self[Name]>,
  ) => ReturnType<Self[Name]>,
): Disposable {
  const method = prototype[name];
  prototype[name] = new Proxy(method, {
    apply: (_, self: Self, args: Parameters<Self[Name]>) =>
      instead(() => method.apply(self, args) as ReturnType<Self[Name]>, self, args),
  });
  return { [Symbol.dispose]: () => void (prototype[name] = method) };
}

/** Calls `seen` after each call of the method. */
export function observe<Name extends string, Self extends Methods<Name>>(
  prototype: Self,
  name: Name,
  seen: (self: Self, args: Parameters<Self[Name]>, result: ReturnType<Self[Name]>) => void,
): Disposable {
  return intercept(prototype, name, (proceed, self, args) => {
    const result = proceed();
    seen(self, args, result);
    return result;
  });
}
