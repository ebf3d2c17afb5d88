/** Space supervision: failed opens, waits and failed renewals. */
import { describe, expect, test } from "vitest";
import { createBackoff } from "../../../shared/core/async/backoff.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { type SupervisedLoop, superviseLoop } from "../../../shared/daemon/process/supervise.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import {
  type SuperviseSpacesOptions,
  type ServedSpace,
  type SpaceHooks,
  superviseSpaces,
} from "../../../shared/daemon/spaces.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { eventually } from "../../support/programs/cli.ts";

type Over = Partial<
  Pick<SuperviseSpacesOptions<unknown>, "spaces" | "discover" | "renewEvery" | "isClosed" | "onClosed">
>;

function keeper(open: (hooks: SpaceHooks, round: number) => Promise<ServedSpace>, over: Over = {}) {
  const lines: Record<string, unknown>[] = [];
  const log = createLog({
    service: "test",
    level: "trace",
    destination: { write: (line) => void lines.push(JSON.parse(line) as Record<string, unknown>) },
  });
  const health = createHealth();
  const kept: SupervisedLoop[] = [];
  let round = 0;
  superviseSpaces({
    context: {
      health,
      log,
      supervise: (name, run) => {
        const one = superviseLoop(name, run, {
          health,
          log,
          backoff: createBackoff({ baseMs: 2, capMs: 2 }),
          onFatal: () => undefined,
        });
        kept.push(one);
        return one;
      },
    },
    spaces: ["main"],
    open: (hooks) => open(hooks, (round += 1)),
    ...over,
  });
  return {
    lines,
    rounds: () => round,
    check: (name: string) => health.report().checks.find((one) => one.name === name),
    said: (msg: string) => lines.filter((line) => line["msg"] === msg),
    stop: () => Promise.all(kept.map((one) => one.stop())),
  };
}

const served = (over: Partial<ServedSpace> = {}): ServedSpace => ({
  broken: new Promise(() => undefined),
  renew: () => Promise.resolve(),
  stopIntake: () => Promise.resolve(),
  close: () => Promise.resolve(),
  ...over,
});

const until = (what: () => boolean) => eventually(what, (done) => done, 5000);

describe("opening a space", () => {
  test("a failed open removes its checks, and the retry succeeds", async () => {
    const refused = new CotalError("unauthenticated", "connect: the broker refuses the credential");
    const spaces = keeper((hooks, round) => {
      hooks.onStatus("store", { type: "retrying", failures: 1, waitMs: 1, error: refused });
      if (round < 3) return Promise.reject(refused);
      hooks.onStatus("store", { type: "up", server: "", version: "" });
      return Promise.resolve(served());
    });
    await until(() => spaces.check("loop:space:main")?.ok === true);
    expect(spaces.rounds()).toBe(3);
    expect(spaces.check("connection:main.store")).toMatchObject({ ok: true });
    const told = spaces.said("Loop failed; restarting after a delay");
    expect(told.map(({ err }) => (err as { message: string }).message)).toEqual([refused.message, refused.message]);
    expect(told[0]).toMatchObject({ err: { next: expect.stringContaining("this daemon's keys") as string } });
    await spaces.stop();
    expect(spaces.check("connection:main.store")).toBeUndefined();
  });

  test("a waiting open reports the reason in the log and its health check", async () => {
    let serve = (): void => undefined;
    const spaces = keeper((hooks) => {
      hooks.waiting("the stores are not there", "start their maker");
      return new Promise((resolve) => {
        serve = () => resolve(served());
      });
    });
    await until(() => spaces.check("loop:space:main")?.detail === "the stores are not there");
    expect(spaces.check("loop:space:main")).toMatchObject({ ok: false, next: "start their maker" });
    expect(spaces.said("Waiting to open the space")).toHaveLength(1);
    serve();
    await until(() => spaces.check("loop:space:main")?.ok === true);
    await spaces.stop();
  });

  test("logs once when there are no spaces", async () => {
    let looks = 0;
    const spaces = keeper(() => Promise.resolve(served()), {
      spaces: ["*"],
      discover: () => ((looks += 1) < 3 ? [] : ["late"]),
    });
    await until(() => spaces.check("loop:space:late")?.ok === true);
    expect(spaces.said("No space has keys yet")).toHaveLength(1);
    await spaces.stop();
  });
});

describe("a space that is served", () => {
  test("a broker outage is logged once with its reason and shown in the health check", async () => {
    let hooks: SpaceHooks | undefined;
    const spaces = keeper((given) => {
      hooks = given;
      return Promise.resolve(served());
    });
    await until(() => spaces.check("loop:space:main")?.ok === true);
    const error = new CotalError("unavailable", "connect: no login within 2000 ms", { next: "look at both logs" });
    for (const failures of [1, 2, 3]) hooks?.onStatus("front", { type: "retrying", failures, waitMs: 1, error });
    expect(spaces.check("connection:main.front")).toMatchObject({ detail: error.message, next: "look at both logs" });
    hooks?.onStatus("front", { type: "up", server: "", version: "" });
    expect(spaces.check("connection:main.front")).toMatchObject({ ok: true });
    hooks?.onStatus("front", { type: "retrying", failures: 1, waitMs: 1, error });
    expect(spaces.said("Waiting for the broker")).toHaveLength(2);
    expect(spaces.said("Waiting for the broker")[0]).toMatchObject({ err: { message: error.message } });
    await spaces.stop();
  });

  test("a failed renewal is logged and retried early", async () => {
    let tries = 0;
    const details: unknown[] = [];
    const spaces = keeper(
      () =>
        Promise.resolve(
          served({
            renew: async () => {
              details.push(spaces.check("loop:space:main"));
              await Promise.resolve();
              if ((tries += 1) < 3)
                throw new CotalError("deadline-exceeded", "no answer", { next: "read what is there" });
            },
          }),
        ),
      { renewEvery: { ms: 60_000, retryMs: 1 } },
    );
    await until(() => tries === 3 && spaces.check("loop:space:main")?.ok === true);
    expect(details[1]).toMatchObject({
      ok: false,
      detail: "a renewal failed: no answer",
      next: "this is retried automatically; if it persists, read the logs of this process and the broker",
    });
    // The next renewal is a full interval later.
    expect(tries).toBe(3);
    expect(spaces.said("Renewal failed; retrying")).toHaveLength(1);
    await spaces.stop();
  });
});

test("a discovered space is closed and opened again as it is marked, and a named one is always served", async () => {
  const closed = new Set(["main", "lab"]);
  const events: string[] = [];
  const open = ({ space }: SpaceHooks): Promise<ServedSpace> => {
    events.push(`open ${space}`);
    return Promise.resolve(served({ close: async () => void events.push(`close ${space}`) }));
  };
  const spaces = keeper(open, {
    spaces: ["main", "*"],
    discover: () => ["main", "lab", "app"],
    isClosed: (space) => closed.has(space),
    onClosed: (space) => events.push(`closed ${space}`),
  });
  await expect.poll(() => events).toEqual(["open main", "open app"]);
  closed.add("app");
  await expect.poll(() => events.slice(2)).toEqual(["close app", "closed app"]);
  expect(spaces.check("loop:space:app")).toBeUndefined();
  closed.clear();
  await expect.poll(() => events.slice(4)).toEqual(["open lab", "open app"]);
  await spaces.stop();
});
