/** The three places in which a space says that it needs a person: `cotal doctor`, notifications and metrics. */
import { expect } from "vitest";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { cli } from "../../support/programs/cli.ts";
import type { LocalSpace } from "../../support/spaces/local-space.ts";
import { startReceiver } from "../../webhooks/support/webhooks.ts";

export const PATIENT = { timeout: 150_000, interval: 500 };

type Report = {
  readonly doctor: string;
  /** The type of the notification, and some of its data. */
  readonly event: readonly [string, Record<string, string>];
  /** A series that must be above 0. */
  readonly metric: string;
};

/** `series` is the start of a line, such as `cotal_workflow_failing_schedules`. */
export async function readMetric({ state }: Pick<LocalSpace, "state">, series: string): Promise<number> {
  const port = readStackRecord(state)?.children.find(({ name }) => series.startsWith(`cotal_${name}_`))?.health;
  const lines = (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).split("\n");
  return Number(
    lines
      .find((line) => line.startsWith(series))
      ?.split(" ")
      .at(-1),
  );
}

/** Sets the space's webhook, with these options of `cotal notify set`. */
export async function watchReports(space: Pick<LocalSpace, "state" | "run" | "defer">, ...options: string[]) {
  const receiver = await startReceiver();
  space.defer(receiver.close);
  const set = await cli(["notify", "set", "--state", space.state, "--space", "main", ...options], {
    input: receiver.url,
  });
  expect(set).toMatchObject({ code: 0 });
  const doctor = () => space.run("doctor").then(({ out, err }) => out + err);
  const expectReported = async ({ doctor: finding, event: [type, data], metric }: Report): Promise<void> => {
    await expect
      .poll(() => receiver.accepted(type).map(({ body }) => body.data), PATIENT)
      .toContainEqual(expect.objectContaining(data));
    await expect.poll(() => readMetric(space, metric), PATIENT).toBeGreaterThan(0);
    await expect.poll(doctor, PATIENT).toContain(finding);
  };
  return { receiver, doctor, expectReported };
}
