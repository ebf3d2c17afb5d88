/**
 * Every error code of the workflow language, with its default message and its fix. The first digit is the group:
 * 1 syntax, 2 names and variables, 3 arguments of steps, 4 run time, 5 journal, migration and fork, 6 simulation.
 */
import { SYNTAX_CODES } from "./syntax-codes.ts";

export const CODES = {
  ...SYNTAX_CODES,

  L3011: ["an option is unknown or invalid", "use the options that the language reference lists for this function"],
  L3012: ["this step needs a name", 'add a name, such as `{ name: "review" }`'],
  L3013: ["this step's name must be a string literal", "write a fixed name; repeated steps are numbered automatically"],
  L3014: ["the step name is invalid", "use 1 to 64 lower-case letters, digits and single hyphens"],
  L3021: [
    "a `fanOut` item has no stable key",
    "add an option such as `key: (item) => item.name` that returns a string or number",
  ],
  L3022: ["concurrent branches spawn agents in the same worktree", "give each agent its own worktree"],
  L3023: [
    "branches in an array are identified by position",
    "use a record, so that the branches can be reordered later",
  ],
  L3024: ["two branches have the same key", "give each branch a unique key"],
  L3025: ["a branch key is invalid", "use 1 to 4,096 characters without `/`, `#`, `:` or control characters"],
  L3041: ["a value is not JSON", "use null, booleans, finite numbers, strings, arrays and records"],
  L3042: ["a function is used where data is required", "pass the function's result"],
  L3043: [
    "a notice is invalid",
    "pass `{ decision, outcome, detail? }` with up to 8 details, keys of up to 32 characters and values of up to 128",
  ],
  L3044: ['`to` needs `onExpiry: "escalate"`', "add that option, or remove `to`"],
  L3045: ["the probe of `waitUntil` is not a function", "pass a function, such as `() => cotal.call(...)`"],
  L3046: ["the timing of `waitUntil` is missing or invalid", 'set durations such as `every: "30s", deadline: "1h"`'],
  L3047: ["the deadline of `waitUntil` is invalid", "set `every` above zero, and `deadline` to at least `every`"],
  L3048: [
    "an agent's worktree, role, channels or placement are invalid",
    "use plain names for `worktree` and `role`, an array for `join`, and `{ endpoint, instanceId }` for `placement`",
  ],
  L3049: [
    "an inline persona is invalid",
    "give `name` and `prompt`, and only the other fields that the reference of `spawn` lists, none of them blank",
  ],

  L4000: ["the program or a step failed", "fix the cause, or handle the error with `try` and `catch`"],
  L4001: ["an agent exceeded its permits", "raise `permits` in `spawn`"],
  L4002: ["an agent is down", "check the agent's logs, or catch the error and spawn another agent"],
  L4003: ["an agent missed its deadline", "raise `deadline`, or catch the error"],
  L4004: ["an agent handed off to an agent in another worktree", "spawn both agents with the same `worktree`"],
  L4005: ["an agent handed off to an agent outside the run", "spawn that agent in this run"],
  L4006: ["no answer matched the schema", "clarify the prompt, or raise `attempts`"],
  L4007: ["nobody answered the checkpoint in time", 'raise `timeout`, or set `onExpiry` to "proceed" or "escalate"'],
  L4008: [
    "two agents would work in one worktree at the same time",
    "run their turns in sequence, or use separate worktrees",
  ],
  L4009: ["the run reached its effect ceiling", "split the work with `cotal.continueAsNew` or `cotal.child`"],
  L4010: ["a member of null or undefined is used", "check the value first, or use `?.`"],
  L4011: ["the value is not a function", "check the name and the order of the arguments"],
  L4012: ["an assertion failed", "check the values in the condition"],
  L4013: [
    "the run used up its computation budget",
    "look for an endless loop, or move heavy computation into an endpoint",
  ],
  L4014: ["the member does not exist", "use a method or function that the library reference lists"],
  L4015: ["the value is not iterable", "use an array, a string, a Set or a Map; for a record, use `Object.entries`"],
  L4016: ["a built-in function failed", "check the arguments"],
  L4017: ["an array's length can only be reduced", "assign a whole number up to the current length, or use `push`"],
  L4018: [
    "the value is not converted implicitly",
    "use a field, `String(value)`, `JSON.stringify(record)`, or `[...value]` for a Map or Set",
  ],
  L4019: ["the index is outside the array", "use `push` to add an element"],
  L4020: ["a method is used as a value", "call it, or wrap the call in an arrow function"],
  L4021: ["a field named `then` cannot hold a function", "rename the field"],
  L4022: [
    "the schema is invalid",
    'map each field to "string", "number", "boolean", "array", "record" or "null", or give a JSON Schema as `jsonSchema`',
  ],
  L4023: ["the condition was not met before the deadline", "raise `deadline`, or catch the error"],
  L4024: ["`terminal` must be a function that returns a boolean", "return the result of a comparison"],
  L4025: ["the host was too busy to perform the step in time", "reduce the load, or add a workflow host"],
  L4026: ["a timer or checkpoint was not settled in time", "run `cotal doctor`"],
  L4027: [
    "nobody said what became of an interrupted `ask` inside `once`",
    "find out whether the agent did the work, and answer sooner next time",
  ],
  L4028: ["only `ask` may run inside `once`", "move this step out of `once`"],
  L4029: ["a child run would exceed its owner's quota", "prune finished runs, or raise the quota with `cotal limits`"],
  L4101: ["calls or scopes are nested too deeply", "look for endless recursion, or use a loop"],
  L4102: ["the run exceeded a memory limit", "look for a value that grows without bound"],
  L4103: ["a child run failed or was cancelled", "look at that run with `cotal run show`, or catch the error"],
  L4104: ["a clean-up failed or did not finish", "check what it should have done, and do that by hand"],
  L4105: ["there are too many child runs, or too many levels of them", "give each child run more of the work"],
  L4106: [
    "posts may have been removed before a wait could return them",
    "raise the limit with `cotal limits set chat`, or catch the error and wait again to get the remaining posts",
  ],

  L5001: ["a step differs from the recorded step", "restore the step's arguments, or fork the run at this step"],
  L5003: ["the new program does not reach a recorded spawn", "keep the step, or override it"],
  L5004: ["the new program does not reach an answered checkpoint", "keep the step, or override it"],
  L5006: ["a value is too large to record", "store the data elsewhere and pass a reference"],
  L5008: ["the run uses another language version", "resume it with the recorded version"],
  L5009: ["a setting differs from the run's pins", "resume with the recorded value, or start a new run"],
  L5010: ["the journal rejected an entry", "resume the run, unless another host has taken it over"],
  L5011: ["the journal belongs to another run", "use the run's own journal, or fork the other run"],
  L5012: ["the host released the run", "resume the run"],
  L5013: [
    "the new program does not reach an undelivered notice",
    "keep the step, or migrate after the agent's next turn",
  ],
  L5014: ["the new program does not reach an open conclave", "keep the step, or migrate after it has closed"],
  L5015: ["the journal has a step of an unknown kind", "migrate the run with a newer version of Cotal"],
  L5016: ["this host cannot perform the step", "resume the run on a host that can"],
  L5017: ["the run has no such step", "copy a step key from the run's timeline"],
  L5018: ["the program does not reach the step", "fork at an earlier step"],
  L5019: ["a fork cannot recreate an agent's worktree", 'fork at or before the spawn, or spawn with `onFork: "adopt"`'],
  L5020: [
    "a fork cannot start while a conclave is open, or inside `waitUntil`, a clean-up or, in language 2, a `race`",
    "fork at the enclosing step",
  ],
  L5021: ["the run has no pins", "restore the run's record from a backup, or start a new run"],
  L5022: ["a recorded branch is missing from the program", "restore the branch, or fork the run at this step"],
  L5023: ["this host does not support the run's language version", "upgrade Cotal"],
  L5024: ["a recorded value is not valid JSON", "restore the journal from a backup, or fork the run at this step"],
  L5025: ["the run is waiting for a host that can perform a step", "resume the run on a host that can"],

  L6001: ["the simulation has no answer for a step", "add an answer under the step's name to the script"],
  L6002: ["the simulation stopped a run that keeps continuing", "script an answer that ends the loop"],
} as const satisfies Record<string, readonly [message: string, fix: string]>;

export type Code = keyof typeof CODES;

export const isCode = (code: unknown): code is Code => typeof code === "string" && Object.hasOwn(CODES, code);
