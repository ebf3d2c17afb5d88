// Instruments the ES modules that Node.js loads itself.
//
// Before Node.js 26, a module hook costs each process a thread, or changes how CommonJS is imported. So there, this file adds
// one only after the program has, as tsx does. Until then, it edits what Node's loader reads from the file system.
"use strict";
const fs = require("node:fs");
const Module = require("node:module");
const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { isInternalThread, isMainThread } = require("node:worker_threads");
const { callersOf } = require("./callers.cjs");
const { instrumentContent } = require("./instrument.cjs");
const { isProjectScript } = require("./origin.cjs");

const DEFAULT_LOADER = "node:internal/modules/esm/load";
const HOOK_RUNNER = "node:internal/modules/esm/hooks";
const LOADER_OPTION = /(?:^|\s)--(?:experimental[-_])?loader\b/;
const HAS_RELIABLE_HOOKS = Number.parseInt(process.versions.node) >= 26;
const HOOK_URL = pathToFileURL(path.join(__dirname, "load-hook.mjs")).href;

let synchronousHook;
let asynchronousHooks = 0;

/** Whether the default loader is reading this file, and no hook will compile it afterwards. */
function isFinalRead(file, reader) {
  if (!(file instanceof URL) || synchronousHook !== undefined || !isProjectScript(file.href)) return false;
  const callers = callersOf(reader);
  return callers.slice(0, 2).includes(DEFAULT_LOADER) && !callers.includes(HOOK_RUNNER);
}

function interceptReads() {
  const { readFileSync } = fs;
  fs.readFileSync = function readModuleSync(file, options) {
    const content = readFileSync(file, options);
    return isFinalRead(file, readModuleSync) ? instrumentContent(content, file.href) : content;
  };
  const { readFile } = fs.promises;
  fs.promises.readFile = function readModule(file, options) {
    const reading = readFile(file, options);
    return isFinalRead(file, readModule) ? reading.then((content) => instrumentContent(content, file.href)) : reading;
  };
}

/** The hook that was registered last gets the result of all others. */
function followAsynchronousHooks() {
  const { register } = Module;
  if (register === undefined) return;
  const registerOwn = () => register(`${HOOK_URL}?${(asynchronousHooks += 1)}`);
  Module.register = (...args) => {
    register(...args);
    registerOwn();
  };
  if (isMainThread && LOADER_OPTION.test([...process.execArgv, process.env.NODE_OPTIONS].join(" "))) registerOwn();
}

/** CommonJS is left to `intercept-compile.cjs`, because a compiler for `require` may still change it. */
function loadSynchronously(url, context, nextLoad) {
  const result = nextLoad(url, context);
  return result.format?.startsWith("module") ? { ...result, source: instrumentContent(result.source, url) } : result;
}

function followSynchronousHooks() {
  const { registerHooks } = Module;
  if (registerHooks === undefined) return;
  const registerOwn = () => {
    synchronousHook?.deregister();
    synchronousHook = registerHooks({ load: loadSynchronously });
  };
  Module.registerHooks = (hooks) => {
    const registered = registerHooks(hooks);
    if (hooks.load !== undefined) registerOwn();
    return registered;
  };
  if (HAS_RELIABLE_HOOKS && !isInternalThread) registerOwn();
}

function interceptImport() {
  if (!HAS_RELIABLE_HOOKS) interceptReads();
  followAsynchronousHooks();
  followSynchronousHooks();
}

module.exports = { interceptImport };
