// Freezes every built-in object, so that an expression cannot store state for later runs in the shared context. This
// script evaluates to a function that freezes a parsed event. After upgrading QuickJS, check whether new built-ins must
// be added to `hidden`.
(() => {
  const { defineProperty, freeze, getOwnPropertyDescriptor, getPrototypeOf, values } = Object;

  // Delete these accessors, because they store their values inside the engine, so freezing would not protect them.
  delete Error.prepareStackTrace;
  delete Error.stackTraceLimit;

  // The prototypes of these values cannot be reached from any global name, so list the values to get them frozen too.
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

  // Freezing a prototype also forbids assignments that shadow its properties, such as `counts.constructor = 1` or
  // `error.name = "X"`. Replace each such property with an accessor whose setter defines it on the object itself.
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
