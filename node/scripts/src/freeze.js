// Freezes every built-in object, so that an expression can leave nothing behind in a context that is kept.
// Evaluates to a function that freezes a parsed event. A new version of QuickJS may add to `hidden`.
(() => {
  const { defineProperty, freeze, getOwnPropertyDescriptor, getPrototypeOf, values } = Object;

  // These accessors store their values in the context, where freezing does not reach.
  delete Error.prepareStackTrace;
  delete Error.stackTraceLimit;

  // No global name leads to the prototypes of these values.
  const hidden = [
    function* () {},
    async function () {},
    async function* () {},
    (function () { return arguments; })(),
    [].values(),
    ""[Symbol.iterator](),
    "".matchAll(/./g),
    new Map().values(),
    new Set().values(),
    [].values().drop(0),
    Iterator.from({ next() {} }),
    Iterator.concat(),
    Iterator.zip?.([]),
    Iterator.zipKeyed?.({}),
  ];
  const reachable = new Set([globalThis, hidden]);

  // A frozen prototype would forbid `counts.constructor = 1` and `error.name = "X"`. A setter allows them again.
  const errors = Object.getOwnPropertyNames(globalThis).filter((name) => name.endsWith("Error"));
  for (const name of ["Object", ...errors]) {
    const { prototype } = globalThis[name];
    for (const key of Reflect.ownKeys(prototype)) {
      const { value, writable } = getOwnPropertyDescriptor(prototype, key);
      if (!writable) continue;
      reachable.add(value);
      defineProperty(prototype, key, {
        get: () => value,
        set(own) {
          defineProperty(this, key, { value: own, writable: true, enumerable: true, configurable: true });
        },
      });
    }
  }

  for (const object of reachable) {
    if (Object(object) !== object) continue;
    reachable.add(getPrototypeOf(freeze(object)));
    for (const key of Reflect.ownKeys(object)) {
      const { value, get, set } = getOwnPropertyDescriptor(object, key);
      if (get || set) reachable.add(get).add(set);
      else if (typeof value === "object" || typeof value === "function") reachable.add(value);
    }
  }

  return (event) => {
    const waiting = [event];
    while (waiting.length > 0) {
      for (const value of values(freeze(waiting.pop()))) {
        if (typeof value === "object" && value !== null) waiting.push(value);
      }
    }
  };
})();
