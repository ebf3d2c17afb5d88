/**
 * `console-history`: how long each main screen takes to load in Chromium, for a user with 3,000 requests, beside one with 300. The user
 * has a thread for every two requests, as many posts as requests, a tenth as many direct messages, and a twentieth as many runs.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { execa } from "execa";
import type { Page } from "playwright-core";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { type Session, connect } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { expectText, launchBrowser, openPage } from "../../browser/browser.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { INSTALLED_CLI } from "../support/installation.ts";
import { type Report, benchLine } from "../support/line.ts";
import { printRound, sized, timed } from "../support/rounds.ts";
import { ANSWER, TICKET } from "../tickets/texts.ts";

const SIZES = (process.env["BENCH_REQUESTS"] ?? "300,3000").split(",").map(Number);
const ROUNDS = sized(1, 3);

/** A screen has loaded once it shows the text. `last` is the number of the newest request, whose thread leaves the inbox once it is opened. */
const screensOf = (last: number): Record<string, [path: string, selector: string, text: string | RegExp]> => ({
  inbox: ["/", "[aria-label=Threads] li", `ticket-${(last >> 1) - 1}`],
  thread: [`/conversations/role/desk?thread=ticket-${last >> 1}`, ".markdown", `Answer ${last}.`],
  channel: ["/conversations/channel/general", ".message", `Post ${last}.`],
  search: [`/conversations/search?q="Question ${last}."`, "[role=status]", /^1 result in all your threads/],
  requests: ["/requests", "tbody tr", `ticket-${last >> 1}`],
  usage: ["/requests/usage", "tbody tr", "Total"],
  runs: ["/runs", "tbody tr", "report"],
  health: ["/health", ".checked", "Checked"],
});

async function addHistory(user: Session, desk: Session, from: number, to: number): Promise<void> {
  const add = async (pair: number): Promise<void> => {
    for (const index of [2 * pair, 2 * pair + 1]) {
      const sent = await user.request({ role: "desk" }, `Question ${index}. ${TICKET}`, { thread: `ticket-${pair}` });
      const { state } = await sent.result();
      if (state !== "answered") throw new Error(`a request has ended as ${state}`);
      await desk.send("general", `Post ${index}. ${ANSWER}`);
    }
    if (pair % 5 === 0) await desk.dm(user.me.id, ANSWER);
    if (pair % 10 === 0) await runsOf(user).start({ name: "report", source: "cotal.output(1);" });
  };
  const pairs = Array.from({ length: (to - from) / 2 - 2 }, (_, index) => from / 2 + index);
  await mapConcurrent(pairs, 16, add);
  for (const newest of [to / 2 - 2, to / 2 - 1]) await add(newest);
}

async function timeScreens(page: Page, size: number): Promise<Record<string, number>> {
  const times: Record<string, number> = {};
  for (const [name, [path, selector, text]] of Object.entries(screensOf(size - 1))) {
    await page.goto("about:blank");
    times[name] = await timed(() => page.goto(path).then(() => expectText(page, selector, text)));
  }
  return times;
}

export async function consoleHistory(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const project = mkdtempSync(join(tmpdir(), "cotal-bench-"));
  cleanup.defer(() => rmSync(project, { recursive: true, force: true }));
  const [state, port] = [join(project, "state"), await freePort()];
  const options = { cwd: project, env: { COTAL_NOTIFY_DESKTOP: "off" } };
  const cotal = (...args: string[]) => execa(process.execPath, [INSTALLED_CLI, ...args, "--state", state], options);
  cleanup.defer(async () => {
    await cotal("down");
  });
  await cotal("up", "--detach", "--port", String(port));
  await cotal("actor", "grant", "desk", "--role", "desk", "--publish", "general");
  const signIn = async (actor: string, role?: string): Promise<Session> =>
    cleanup.adopt(
      await connect({ servers: [`127.0.0.1:${port}`], credentials: signedIn({ actor, state }), role }),
      (session) => session.close(),
    );
  const [user, desk] = [await signIn("cli"), await signIn("desk", "desk")];
  desk.onRequest(({ text }) => `Answer ${/\d+/.exec(text)?.[0]}. ${ANSWER}`);

  const command = cotal("console", "--json");
  const exited = command.catch(() => undefined);
  cleanup.defer(async () => {
    command.kill("SIGINT");
    await exited;
  });
  const first = await createInterface(command.stdout)[Symbol.asyncIterator]().next();
  const page = await openPage(cleanup.use(await launchBrowser()), JSON.parse(first.value).link, []);

  const bySize: Record<string, number>[][] = [];
  for (const [index, size] of SIZES.entries()) {
    await page.goto("about:blank");
    await addHistory(user, desk, SIZES[index - 1] ?? 0, size);
    const rounds: Record<string, number>[] = [];
    while (rounds.length < ROUNDS) {
      rounds.push(await timeScreens(page, size));
      printRound(rounds.length, ROUNDS, { size, ...rounds.at(-1) });
    }
    bySize.push(rounds);
  }
  for (const metric of Object.keys(screensOf(0))) {
    const about = { metric, unit: "ms", note: `${SIZES.at(-1)} requests; bare: ${SIZES.at(-2)}` };
    const [large, small] = bySize.toReversed().map((rounds) => rounds.map((times) => times[metric]));
    report(benchLine("console", about, large, small), about);
  }
}
