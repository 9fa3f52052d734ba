// Freezes every built-in object, so that an expression cannot store state for later runs in the shared context. This
// script evaluates to a function that freezes a parsed event. After upgrading QuickJS, check whether new built-ins must
// be added to `hidden`.
(() => {
  const { defineProperty, freeze, getOwnPropertyDescriptor, getPrototypeOf, isExtensible, values } = Object;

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
  const reachable = [globalThis, hidden];

  // Freezing a prototype also forbids assignments that shadow its properties, such as `counts.constructor = 1` or
  // `error.name = "X"`. Replace each such property with an accessor whose setter defines it on the object itself.
  const errors = Object.getOwnPropertyNames(globalThis).filter((name) => name.endsWith("Error"));
  for (const name of ["Object", ...errors]) {
    const { prototype } = globalThis[name];
    for (const key of Reflect.ownKeys(prototype)) {
      const { value, writable } = getOwnPropertyDescriptor(prototype, key);
      if (!writable) continue;
      reachable.push(value);
      defineProperty(prototype, key, {
        get: () => value,
        set(own) {
          defineProperty(this, key, { value: own, writable: true, enumerable: true, configurable: true });
        },
      });
    }
  }

  while (reachable.length > 0) {
    const object = reachable.pop();
    // This skips primitive values, and the objects that were visited before.
    if (!isExtensible(object)) continue;
    reachable.push(getPrototypeOf(freeze(object)));
    const keys = Reflect.ownKeys(object);
    // Most objects are functions whose only properties are their length and name.
    if (typeof object === "function" && keys.length === 2 && keys[0] === "length" && keys[1] === "name") continue;
    for (const key of keys) {
      const { value, get, set } = getOwnPropertyDescriptor(object, key);
      if (get || set) reachable.push(get, set);
      else reachable.push(value);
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
