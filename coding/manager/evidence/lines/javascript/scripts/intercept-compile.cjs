// Instruments what `require` and the module `vm` compile. Jest and Vitest use the second.
//
// This runs before the program, so any compiler that the program adds has finished when these functions get the code.
"use strict";
const Module = require("node:module");
const vm = require("node:vm");
const { report } = require("./events.cjs");
const { instrument } = require("./instrument.cjs");
const { REPORTER } = require("./probes.cjs");

const reportRan = (path, id) => report({ kind: "ran", path, id });

/** The property is not enumerable, so checks for leaked globals do not find it. */
function defineReporter(context) {
  if (typeof context === "object" && context !== null && !Object.hasOwn(context, REPORTER))
    Reflect.defineProperty(context, REPORTER, { value: reportRan, configurable: true, writable: true });
}

const filenameIn = (options) => (typeof options === "string" ? options : options?.filename);

function interceptRequire() {
  const { _compile: compile } = Module.prototype;
  Module.prototype._compile = function (source, filename, ...rest) {
    return compile.call(this, instrument(source, filename), filename, ...rest);
  };
}

function interceptFunctions() {
  const { compileFunction, runInContext, runInNewContext, runInThisContext } = vm;
  vm.runInThisContext = (source, options) => runInThisContext(instrument(source, filenameIn(options)), options);
  vm.compileFunction = (source, parameters, options) => {
    const code = instrument(source, options?.filename);
    if (code !== source) defineReporter(options.parsingContext);
    return compileFunction(code, parameters, options);
  };
  for (const [name, run] of Object.entries({ runInContext, runInNewContext })) {
    vm[name] = (source, context, options) => {
      const code = instrument(source, filenameIn(options));
      if (code === source) return run(source, context, options);
      const globals = context ?? {};
      defineReporter(globals);
      return run(code, globals, options);
    };
  }
}

function interceptScripts() {
  const instrumented = new WeakSet();
  const { runInContext } = vm.Script.prototype;
  vm.Script.prototype.runInContext = function (context, options) {
    if (instrumented.has(this)) defineReporter(context);
    return runInContext.call(this, context, options);
  };
  vm.Script = new Proxy(vm.Script, {
    construct(Script, [source, options], newTarget) {
      const code = instrument(source, filenameIn(options));
      const script = Reflect.construct(Script, [code, options], newTarget);
      if (code !== source) instrumented.add(script);
      return script;
    },
  });
}

/** This class exists only with `--experimental-vm-modules`. */
function interceptModules() {
  if (vm.SourceTextModule === undefined) return;
  vm.SourceTextModule = new Proxy(vm.SourceTextModule, {
    construct(SourceTextModule, [source, options], newTarget) {
      const code = instrument(source, options?.identifier);
      if (code !== source) defineReporter(options.context);
      return Reflect.construct(SourceTextModule, [code, options], newTarget);
    },
  });
}

function interceptCompile() {
  defineReporter(globalThis);
  interceptRequire();
  interceptFunctions();
  interceptScripts();
  interceptModules();
}

module.exports = { interceptCompile };
