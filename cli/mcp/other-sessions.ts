/** Finds the direct messages that other sessions with the same name have taken from the inbox that they share. */
import { setTimeout as sleep } from "node:timers/promises";
import { waitAtMost } from "../../shared/core/async/wait.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { plural } from "../core/output/text.ts";
import { askServer, listServers } from "./hook/socket.ts";

/** The inbox must also work while another server or the delivery service does not answer. */
const ANSWER_MS = 1000;
/** The delivery status lags by up to a second, so it can still count what this session has just acknowledged. */
const STATUS_LAG_MS = 1200;

type Holder = { readonly who: string; readonly count: number };
type OwnSession = {
  readonly session: Session;
  /** How many unread messages it holds itself. */
  readonly buffered: () => number;
  readonly hookDirectory: () => string;
};

/** Returns a warning for the model, if there is reason for one. The space is asked only if the inbox `seemsEmpty`. */
export async function describeOtherHolders(own: OwnSession, seemsEmpty: boolean): Promise<string | undefined> {
  // If the directory is unusable, the server has said so when it started.
  const local = await localHolders(own).catch(() => []);
  const holders = local.length === 0 && seemsEmpty ? await unnamedHolders(own) : local;
  if (holders.length === 0) return undefined;
  const held = holders.map(({ who, count }) => `${who} holds ${plural(count, "unread direct message")}`).join(", and ");
  return (
    `You share the name ${own.session.me.name} and its inbox: ${held}. You get them within a minute of that session's end. ` +
    "Ask your user to close it, or to give each session its own name with --as."
  );
}

async function localHolders({ hookDirectory }: OwnSession): Promise<Holder[]> {
  const directory = hookDirectory();
  const ask = async (pid: number): Promise<Holder> => {
    const report = await waitAtMost(askServer(directory, pid, "held"), ANSWER_MS).catch(() => undefined);
    const count = report?.messages.filter(({ kind }) => kind === "dm").length ?? 0;
    return { who: `another cotal mcp (process ${pid})`, count };
  };
  const others = listServers(directory).filter((pid) => pid !== process.pid);
  return (await Promise.all(others.map(ask))).filter(({ count }) => count > 0);
}

/** The broker knows how many messages it has handed out, but not to whom. An open space has no delivery status. */
async function unnamedHolders(own: OwnSession): Promise<Holder[]> {
  if (own.session.me.mode === "open" || (await countHandedToOthers(own)) === 0) return [];
  await sleep(STATUS_LAG_MS);
  const count = await countHandedToOthers(own);
  return count === 0 ? [] : [{ who: "a session that runs elsewhere or was killed", count }];
}

async function countHandedToOthers({ session, buffered }: OwnSession): Promise<number> {
  const status = await waitAtMost(session.proof.pending(), ANSWER_MS).catch(() => undefined);
  const direct = status?.member.tiers.find(({ tier }) => tier === "dm");
  return direct?.state === "known" ? Math.max(0, direct.handed - buffered()) : 0;
}
