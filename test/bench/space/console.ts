/** `console`: the time from a send until the message is in an open page, against the package of the last release. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { execa } from "execa";
import type { Browser, Page } from "playwright-core";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { launchBrowser, openPage } from "../../browser/browser.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { pause } from "../live/jobs.ts";
import { type Report, benchLine, percentile } from "../support/line.ts";
import { BASELINE, buildPackages } from "../support/packages.ts";

const WARM_UP = 2;
const MESSAGES = 15;
const IDLE_MS = 10_000;
/** Sends must not keep in step with a page that polls, so the pauses between them are spread over this time. */
const SPREAD_MS = 500;
const GOLDEN_RATIO = 0.618034;

/** Records when each message enters the document. Both clocks are the machine's. */
const OBSERVER = `
  window.arrivals = new Map();
  window.arrival = (text) => arrivals.get(text) ?? arrivals.set(text, Promise.withResolvers()).get(text);
  new MutationObserver(() => {
    const at = Date.now();
    const text = [...document.querySelectorAll(".message .markdown")].at(-1)?.textContent;
    arrival(text).resolve(at);
  }).observe(document.body, { childList: true, subtree: true });`;

export async function consoleBench(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const packages = await buildPackages(cleanup, "--js-only", "--console");
  const browser = cleanup.use(await launchBrowser());
  const [ours, bare] = [await measure(packages.ours, browser), await measure(packages.bare, browser)];
  const note = `bare: the package of ${BASELINE}`;
  for (const kind of ["post", "dm"] as const) {
    const about = { metric: `${kind}_to_page_p50`, unit: "ms", aim: "ratio <= 0.1", note };
    report(benchLine("console", about, ours[kind], bare[kind]), about);
    const slow = { metric: `${kind}_to_page_p90`, unit: "ms" };
    report(benchLine("console", slow, [percentile(ours[kind], 0.9)], [percentile(bare[kind], 0.9)]), slow);
  }
  const idle = { metric: "idle_requests", unit: "/10 s", aim: "0", note: "of a page that shows a channel" };
  report(benchLine("console", idle, [ours.idleRequests], [bare.idleRequests]), idle);
}

async function measure(program: string, browser: Browser) {
  await using cleanup = new AsyncDisposableStack();
  const project = mkdtempSync(join(tmpdir(), "cotal-bench-"));
  cleanup.defer(() => rmSync(project, { recursive: true, force: true }));
  const state = join(project, "state");
  const cotal = (...args: string[]) =>
    execa(process.execPath, [program, ...args, "--state", state], {
      cwd: project,
      env: { COTAL_NOTIFY_DESKTOP: "off" },
    });
  const port = await freePort();
  cleanup.defer(async () => {
    await cotal("down");
  });
  await cotal("up", "--detach", "--port", String(port));
  await cotal("actor", "grant", "sender", "--subscribe", "general", "--publish", "general");

  const command = cotal("console", "--json");
  const exited = command.catch(() => undefined);
  cleanup.defer(async () => {
    command.kill("SIGINT");
    await exited;
  });
  const first = await createInterface(command.stdout)[Symbol.asyncIterator]().next();
  const page = cleanup.use(await openPage(browser, (JSON.parse(first.value) as { link: string }).link, []));
  const credentials = signedIn({ actor: "sender", state });
  const sender = cleanup.adopt(await connect({ servers: [`127.0.0.1:${port}`], credentials }), (each) => each.close());
  const user = `${sender.me.principal.owner}.cli`;

  const dm = await timeMessages(page, `/conversations/dm/${sender.me.id}`, (text) => sender.dm(user, text));
  const post = await timeMessages(page, "/conversations/channel/general", (text) => sender.send("general", text));
  await pause(2000);
  let idleRequests = 0;
  page.on("request", () => (idleRequests += 1));
  await pause(IDLE_MS);
  return { post, dm, idleRequests };
}

async function timeMessages(page: Page, path: string, send: (text: string) => Promise<unknown>): Promise<number[]> {
  await page.goto(path);
  await page.getByText("No messages yet").waitFor();
  await page.evaluate(OBSERVER);
  const times: number[] = [];
  for (let index = 0; index < WARM_UP + MESSAGES; index += 1) {
    const text = `message ${index}`;
    const arrival = page.evaluate<number>(`arrival("${text}").promise`);
    await pause(300 + SPREAD_MS * ((index * GOLDEN_RATIO) % 1));
    const sentAt = Date.now();
    await send(text);
    times.push((await arrival) - sentAt);
  }
  return times.slice(WARM_UP);
}
