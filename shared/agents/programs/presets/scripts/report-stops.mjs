/**
 * Node loads this into Qwen Code and Gemini CLI. Over ACP they report `end_turn` even if the model was cut off or refused, and
 * Qwen Code sends a text twice if it asks again with a higher limit. This sends what they know as a notification of its own.
 * It only observes, and does nothing in a version that lacks these classes.
 */
import module from "node:module";

const STOPS = { MAX_TOKENS: "max_tokens", SAFETY: "refusal", PROHIBITED_CONTENT: "refusal", RECITATION: "refusal" };

// Gemini CLI replaces this method later.
const write = process.stdout.write.bind(process.stdout);

function report(config, finishReason, text) {
  const params = { sessionId: config?.getSessionId?.(), stopReason: STOPS[finishReason] ?? "end_turn", text };
  write(`${JSON.stringify({ jsonrpc: "2.0", method: "_cotal/model_stop", params })}\n`);
}

function before(prototype, name, observe) {
  const original = prototype[name];
  prototype[name] = function (...args) {
    observe(this, ...args);
    return original.apply(this, args);
  };
}

function observeQwen({ prototype }) {
  const responses = new WeakMap();
  const update = (capture, change) => responses.set(capture, { ...responses.get(capture), ...change });
  before(prototype, "beginResponse", (capture) => responses.set(capture, { text: "" }));
  before(prototype, "appendText", (capture, text) =>
    update(capture, { text: (responses.get(capture)?.text ?? "") + text }),
  );
  before(prototype, "observeFinishReason", (capture, reason) => reason && update(capture, { reason }));
  before(
    prototype,
    "restartAttempt",
    (capture, continues) => continues || update(capture, { text: "", isRepeated: true }),
  );
  before(prototype, "commitResponse", (capture) => {
    const { reason, text, isRepeated } = responses.get(capture) ?? {};
    report(capture.config, reason, isRepeated ? text : undefined);
  });
}

function observeGemini({ prototype }) {
  const { run } = prototype;
  prototype.run = async function* (...args) {
    for await (const event of run.apply(this, args)) {
      if (event.type === "finished") report(this.chat?.context?.config, event.value.reason);
      yield event;
    }
  };
}

const OBSERVED = [
  { path: "/@qwen-code/", name: "AgentOutputMessageCapture", observe: observeQwen },
  { path: "/@google/gemini-cli/", name: "Turn", observe: observeGemini },
];

globalThis.cotalObserve = (index, observed) => {
  // The commands that the program runs need not load this file.
  process.env.NODE_OPTIONS = process.env.NODE_OPTIONS?.replace(`--import=${import.meta.url}`, "").trim() ?? "";
  if (process.argv.includes("--acp")) OBSERVED[index].observe(observed);
};

module.registerHooks?.({
  load: (url, context, next) => {
    const loaded = next(url, context);
    const index = OBSERVED.findIndex(({ path }) => url.includes(path));
    const { name } = OBSERVED[index] ?? {};
    if (name === undefined) return loaded;
    const source = Buffer.from(loaded.source ?? "").toString();
    if (!source.includes(`\nvar ${name} = class`)) return loaded;
    return { ...loaded, source: `${source}\nglobalThis.cotalObserve(${index}, ${name});` };
  },
});
