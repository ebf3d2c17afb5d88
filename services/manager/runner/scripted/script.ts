/** What the scripted agent does in place of a language model. It never touches a file or runs a command. */
import type { CallTool } from "./json-rpc.ts";

/** The message that a turn is for, from a JSON line in the prompt. `name` is its sender's name. */
export type Line = {
  readonly kind: string;
  readonly name?: string;
  readonly text?: string;
  /** The type of each field, if a structured answer is required. */
  readonly schema?: Record<string, string>;
};

export type Abilities = {
  readonly name: string;
  readonly callTool: CallTool;
  readonly askPermission: (title: string) => Promise<boolean>;
  readonly sleep: (ms: number) => Promise<void>;
};

const HELP = 'Try "ask NAME QUESTION", "post CHANNEL TEXT", "work 10" or "run npm test".';
const MAX_WORK_SECONDS = 3600;

const COMMANDS: readonly (readonly [RegExp, (agent: Abilities, ...words: string[]) => Promise<string>])[] = [
  [
    /^ask (?:the )?@?([\w.]+)[:,]? (?:to )?(.+)/is,
    async ({ callTool }, to, text) => {
      const sent = await callTool("cotal_dm", { to, text });
      return sent.ok ? `I asked ${to} and will pass on the answer.` : `I could not ask ${to}: ${sent.text}`;
    },
  ],
  [
    /^post (\S+) (.+)/is,
    async ({ callTool }, channel, text) => {
      const sent = await callTool("cotal_send", { channel, text });
      return sent.ok ? `I posted that in ${channel}.` : `I could not post in ${channel}: ${sent.text}`;
    },
  ],
  [
    /^invoke (\S+) (\S+) ?(.*)/s,
    async ({ callTool }, endpoint, command, args) => (await callTool("cotal_invoke", { endpoint, command, args })).text,
  ],
  [
    /^work (\d+(?:\.\d+)?)s?$/i,
    async ({ sleep }, seconds) => {
      await sleep(Math.min(Number(seconds), MAX_WORK_SECONDS) * 1000);
      return `I pretended to work for ${seconds} s.`;
    },
  ],
  [
    /^run (.+)/s,
    async ({ askPermission }, command) =>
      (await askPermission(`Run ${command}`))
        ? `That was approved. A real agent would now run ${command}.`
        : `That was denied, so I will not run ${command}.`,
  ],
  [
    /^yield (blocked|handoff) ?(\w*)$/,
    async ({ callTool }, status, to) => (await callTool("cotal_yield", { status, to })).text,
  ],
];

/** Returns the turn's final text. If `isReply`, the line answers a message from this agent, and is only quoted. */
export async function respond(agent: Abilities, line: Line, isReply: boolean): Promise<string> {
  const text = (line.text ?? "").replace(/^(?:@\w+[:,]? |\[scripted\] )/, "").trim();
  if (isReply) return `${line.name} says: ${text}`;
  if (line.schema !== undefined) {
    const fields = Object.entries(line.schema).map(([field, type]) => [field, sampleValue(agent.name, type)]);
    const value = JSON.stringify(Object.fromEntries(fields));
    await agent.callTool("cotal_answer", { value });
    return `I answered ${value}`;
  }
  for (const [pattern, run] of COMMANDS) {
    const match = pattern.exec(text);
    if (match !== null) return run(agent, ...match.slice(1));
  }
  if (line.kind === "turn") return `${agent.name} pretended to do this: ${text || "its turn"}`;
  const greeting = `Hello, I am ${agent.name}, an example agent without a model. You said: "${text}".`;
  return line.name === "cli" ? `${greeting} ${HELP}` : greeting;
}

function sampleValue(name: string, type: string): unknown {
  return { string: `[scripted] Looks good to ${name}.`, number: 1, boolean: true, array: [], record: {} }[type] ?? null;
}
