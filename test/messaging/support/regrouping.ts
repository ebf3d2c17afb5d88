/**
 * Fixture for changing the member group count, built on `fanout.ts`. It tracks each member's expected copies and
 * compares them with the stream.
 */
import { expect } from "vitest";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";
import { type TestFanout, type Running, joining } from "../../support/messaging/fanout.ts";
import { copiesOf, markerOf, rowsOf } from "../../support/messaging/stored-copies.ts";

export const upTo = (groups: number): number[] => Array.from({ length: groups }, (_, group) => group);

export function regroupingOf(fanout: TestFanout) {
  /** Runs a writer for every group while `work` runs. */
  const written = async <T>(groups: number, work: (writers: readonly Running[]) => Promise<T>): Promise<T> => {
    const writers = upTo(groups).map((group) => fanout.run({ group, groups }));
    try {
      return await work(writers);
    } finally {
      await Promise.all(writers.map((one) => one.stop()));
    }
  };
  const allPassed = (groups: number, seq: number) =>
    Promise.all(upTo(groups).map((group) => fanout.passed(seq, group)));
  return {
    written,
    allPassed,
    /** Runs only the first group's writer, so that it gets ahead. */
    firstPassed: async (groups: number, seq: number): Promise<void> => {
      const first = fanout.run({ group: 0, groups });
      await fanout.passed(seq, 0);
      await first.stop();
    },
    /** Regroups until done, as the service does. */
    finished: async (wanted: number): Promise<void> => {
      for (;;) {
        const first = await markerOf(fanout.nc);
        if (first?.of === wanted && first.state === undefined) return;
        await fanout.regrouped(wanted);
      }
    },
    /** Finds a member of the given group for the given group count. */
    memberOf: async (group: number, groups: number, actor: string): Promise<Lifecycle> => {
      for (let n = 0; ; n += 1) {
        const who = await fanout.member(`${actor}_${n}`);
        if (fanout.groupOf(who, groups) === group) return who;
      }
    },
    /** A join whose writer crashes before any copy (step 2) or after the marker records it (step 3). */
    beginJoin: async (who: Lifecycle, channel: string, cursor: number, groups: number, at: 2 | 3): Promise<void> => {
      const dying = fanout.run({ group: fanout.groupOf(who, groups), groups, crashAt: { at, when: "after" } });
      await expect(dying.ask(joining(who, channel, cursor))).rejects.toThrow("died after");
    },
    /** Members of one channel. */
    crowd: (channel: string) => {
      const owed = new Map<Lifecycle, string[]>();
      /** The last copy checked for each member. */
      const seen = new Map<Lifecycle, number>();
      const said: string[] = [];
      return {
        /** Publishes posts and returns the last sequence. */
        say: async (count: number): Promise<number> => {
          let last = 0;
          for (let n = 0; n < count; n += 1) {
            const words = `${channel} ${said.length + 1}`;
            last = await fanout.post(channel, words);
            said.push(words);
            for (const list of owed.values()) list.push(words);
          }
          return last;
        },
        /** Adds members while there is one group. */
        gather: async (count: number): Promise<void> => {
          const cursor = await fanout.frontier();
          for (let n = 0; n < count; n += 1) owed.set(await fanout.member(`${channel}_${n}`), []);
          await written(1, ([writer]) =>
            Promise.all([...owed.keys()].map(async (who) => writer?.ask(joining(who, channel, cursor)))),
          );
        },
        /** Tracks a member, also expecting the given number of earlier posts. */
        add: (who: Lifecycle, last: number): void => void owed.set(who, said.slice(-last)),
        /** Asserts that the member has joined, and stops tracking its copies. */
        expectJoined: async (who: Lifecycle): Promise<void> => {
          expect(await rowsOf(fanout.nc, who)).toMatchObject([{ state: "joined" }]);
          owed.delete(who);
        },
        /** Asserts that each member got exactly its expected copies, in order, since the last check. */
        expectExact: async (): Promise<void> => {
          for (const [who, list] of owed) {
            const copies = await copiesOf(fanout.nc, who, "main", (seen.get(who) ?? 0) + 1);
            expect([who.key, ...copies.map(({ text }) => text)]).toEqual([who.key, ...list.splice(0)]);
            seen.set(who, copies.at(-1)?.seq ?? seen.get(who) ?? 0);
          }
        },
      };
    },
  };
}

/** Returns whether the simulated crash happened. */
export async function hasDied(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return false;
  } catch (thrown) {
    if (String(thrown).includes("died")) return true;
    throw thrown;
  }
}
