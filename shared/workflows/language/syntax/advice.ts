/** What to write instead of the globals, modules and methods that a workflow lacks. */

/** A key lists names separated by spaces. */
const table = (entries: Record<string, string>): ReadonlyMap<string, string> =>
  new Map(
    Object.entries(entries).flatMap(([names, advice]) => names.split(" ").map((name) => [name, advice] as const)),
  );

const COMMAND = "declare a command that does the work, and run it with `cotal.exec`";

const GLOBALS = table({
  "fetch XMLHttpRequest WebSocket": "declare a command that makes the request, and run it with `cotal.exec`",
  "Buffer Intl TextEncoder TextDecoder atob btoa Bun Deno __dirname __filename": COMMAND,
  crypto: `use \`random()\` or \`run().id\` for an id that is not secret, or ${COMMAND}`,
  process:
    "`throw` to fail the run; for anything that needs the environment or a secret, declare a command and run it with `cotal.exec`",
  "require module exports": `write \`import { name } from "./file.js"\` for your own files; instead of a package or a Node module, ${COMMAND}`,
  "setTimeout setImmediate queueMicrotask": "write `await sleep(milliseconds)`",
  "setInterval clearInterval": "use `waitUntil`, or a loop with `await sleep(milliseconds)`",
  "clearTimeout AbortController AbortSignal":
    "use the step's `deadline` or `timeout`, or `Promise.race` with a `sleep`; the loser is cancelled",
  performance: "use `now()`",
  "globalThis global window self document navigator": "use a variable",
  "eval Function Proxy Reflect Symbol WeakRef": "use ordinary functions and records",
  "WeakMap WeakSet": "use `Map` or `Set`",
  "BigInt ArrayBuffer Uint8Array": "use numbers, strings and arrays",
  arguments: "use a rest parameter, `...args`",
});

/** JavaScript's globals that only the default language has. */
const NOT_STANDARD = table({
  console: "use `log`",
  JSON: "use `json.parse` or `json.stringify`",
  Math: "use `min`, `max`, `abs`, `floor`, `ceil`, `round` or `random`",
  Date: "use `now()`",
  Object: "use `keys`, `values`, `entries`, `has` or `merge`",
  Array: "use an array literal or `range`",
  "Map Set WeakMap WeakSet": "use a record or `unique`",
  "Number parseInt parseFloat isNaN isFinite": "use `parseNumber` and comparisons",
  "NaN Infinity": "use `null`, or a finite number",
  String: "use a template string",
  Boolean: "use `!!value`",
  RegExp: "use `contains`, `startsWith` or `split`",
  "Error TypeError RangeError SyntaxError ReferenceError URIError EvalError AggregateError":
    'use a record such as `{ message: "..." }`',
  structuredClone: "use `json.parse(json.stringify(value))`",
  "encodeURI decodeURI encodeURIComponent decodeURIComponent URL URLSearchParams": COMMAND,
  "setTimeout setImmediate queueMicrotask setInterval clearInterval clearTimeout AbortController AbortSignal":
    "use `sleep`, `waitUntil` or `race`",
  "require module exports": "use one file",
});

/** Returns undefined unless the name is a global of JavaScript or its hosts that this language lacks. */
export const adviceForGlobal = (name: string, standard: boolean): string | undefined =>
  (standard ? NOT_STANDARD.get(name) : undefined) ?? GLOBALS.get(name);

export function adviceForModule(specifier: string): string {
  if (specifier === "cotal/workflows/do")
    return "start the file with the CLI, or read it with `readWorkflow`, which includes the built-in workflow";
  if (/^cotal(?:\/|$)/.test(specifier)) return "remove the import; steps such as `spawn` are global";
  if (/^(?:node:)?timers/.test(specifier)) return "remove the import, and write `await sleep(milliseconds)`";
  if (specifier === "p-limit") return "use `fanOut` with its `concurrency` option";
  return `${COMMAND}; only relative paths, such as "./steps.js", can be imported`;
}

const METHODS = table({
  "then catch finally": "`await` the call where it is made, inside `try` to handle its failure",
  "call apply bind": "call the function directly, or wrap the call in an arrow function",
});

/** The methods that only the default language has. */
const NOT_STANDARD_METHODS = table({
  "sort toSorted": "write `sort(list)` or `sort(list, (item) => item.field)`, which returns a sorted copy",
  reverse: "write `reverse(list)`, which returns a reversed copy",
  hasOwnProperty: "write `has(record, key)`",
  substr: "use `slice`",
  "match matchAll search": "use `contains`, `startsWith`, `indexOf` or `split`",
});

export function adviceForMethod(name: string, standard: boolean): string {
  const list = standard ? 'under "The standard language" in' : "in";
  return (
    (standard ? NOT_STANDARD_METHODS.get(name) : undefined) ??
    METHODS.get(name) ??
    `check the spelling against the methods ${list} the workflow library reference`
  );
}
