// Tells a replaced function who called it.
"use strict";

const MAX_FRAMES = 5;

/** Returns the file names of the nearest callers of `callee`, which must be running. */
function callersOf(callee) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder = {};
  try {
    Error.prepareStackTrace = (_error, frames) => frames.map((frame) => frame.getFileName() ?? "");
    Error.stackTraceLimit = MAX_FRAMES;
    Error.captureStackTrace(holder, callee);
    return holder.stack;
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}

module.exports = { callersOf };
