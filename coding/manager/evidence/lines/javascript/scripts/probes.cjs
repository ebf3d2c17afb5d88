// Inserts probes into a script, and finds them again. It only adds text, and moves no code to another line.
//
// Each probe is a function of its own, which is declared in the script and replaces itself when it is first called. So
// V8 can optimise the code around it, and no global variable is read in a loop, which is slow under Jest.
"use strict";

/** The global function through which probes report. */
const REPORTER = "__cotalRan";
/** A comment after the declarations of the probes. It lists the offset and the length of each other insertion. */
const MARKER = /;\/\*cotal-probes (\[[\d,[\]]*\])\*\/.*\/\*end of cotal-probes\*\//;

/** The text before and after the range of a probe, by its kind. */
const TEXTS = {
  statement: (call) => [`${call};`, ""],
  body: (call) => [`{${call};`, "}"],
  expression: (call) => [`(${call},`, ")"],
  // `a?.b` becomes `a?.[(call,"b")]`.
  property: (call) => [`[(${call},"`, '")]'],
  // `f?.()` becomes `f?.(...(call,[]))`.
  "no-arguments": (call) => [`...(${call},[])`, ""],
};

/**
 * A function's text may be sent elsewhere, as to a browser, so a call first checks that its probe exists. That check is a
 * branch, which would change V8's own coverage of the lines after it.
 */
const guardedCall = (name) => `typeof ${name}==="function"&&${name}()`;
const plainCall = (name) => `${name}()`;
/** V8 inlines an empty function. A number in its place would leave a real call in the loop, although it is never made. */
const REPLACEMENT = "()=>{}";

/** Scripts that are not modules share their functions, so names differ between scripts. */
let probeCount = 0;

/** At one offset, the inner probe ends first, and then the outer probe of what follows starts. */
function insertionsOf(probes) {
  const outermostFirst = probes.toSorted((a, b) => a.region.start - b.region.start || b.region.end - a.region.end);
  const starts = [];
  const ends = [];
  for (const { region, call } of outermostFirst) {
    const [before, after] = TEXTS[region.probe.kind](call);
    starts.push({ offset: region.probe.start, text: before });
    if (after !== "") ends.push({ offset: region.probe.end, text: after });
  }
  return [...ends.reverse(), ...starts].sort((a, b) => a.offset - b.offset);
}

function insertAll(source, insertions) {
  let result = "";
  let copied = 0;
  const ranges = [];
  for (const { offset, text } of insertions) {
    result += source.slice(copied, offset);
    ranges.push([result.length, text.length]);
    result += text;
    copied = offset;
  }
  return { text: result + source.slice(copied), ranges };
}

/**
 * Each of `matches` has a `region`, a `file` and an `id`. `wrapper` is the function into which a test runner has put the
 * module, if it has. `hasV8Coverage` says that the project collects V8's coverage.
 */
function insertProbes(source, matches, { wrapper, hasV8Coverage }) {
  const callOf = hasV8Coverage ? plainCall : guardedCall;
  const probes = matches.map(({ region, file, id }) => {
    const name = `__cotal${(probeCount += 1)}`;
    const report = `${REPORTER}(${JSON.stringify(file)},${JSON.stringify(id)})`;
    return {
      region,
      call: callOf(name),
      declaration: `function ${name}(){${name}=${REPLACEMENT};${report}}`,
    };
  });

  // Declarations of functions are hoisted, so they can come last.
  const end = wrapper === undefined ? source.length : wrapper.body.end - 1;
  const lineBreak = wrapper === undefined ? [{ offset: end, text: "\n" }] : [];
  const { text, ranges } = insertAll(source.slice(0, end), [...insertionsOf(probes), ...lineBreak]);
  const declarations = probes.map(({ declaration }) => declaration).join("");
  return `${text};/*cotal-probes ${JSON.stringify(ranges)}*/${declarations}/*end of cotal-probes*/${source.slice(end)}`;
}

/** Lists the offset and the length of each text that `insertProbes` added. Returns nothing for any other script. */
function findInsertions(source) {
  const marker = MARKER.exec(source);
  return marker === null ? undefined : [...JSON.parse(marker[1]), [marker.index, marker[0].length]];
}

module.exports = { REPORTER, findInsertions, insertProbes };
