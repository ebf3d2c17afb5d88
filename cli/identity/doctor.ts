/**
 * Finds actors that cannot sign in because an interrupted operation, such as a retirement, left their gate frozen
 * (§13.1). Each finding names the command that completes the operation.
 *
 * A running operation also freezes its gate, so a gate is reported only if it stays frozen for longer than an
 * operation normally takes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { z } from "zod";
import { eachPage } from "../../shared/core/async/each-page.ts";
import { TIMINGS } from "../../shared/core/async/timings.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { OperationListAnswer } from "../../shared/identity/contract/shapes.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";

type Operation = z.infer<typeof OperationListAnswer>["operations"][number];
type ScanResult = { readonly unfinished: readonly Operation[]; readonly unreadable: readonly string[] };

const RESCAN_DELAY_MS = TIMINGS.settleMs + 1500;
const CHECK = "lifecycles";

export async function frozenGateFindings(
  client: Pick<CommandClient, "askAuth">,
  isServerMissing: boolean,
): Promise<readonly Finding[]> {
  const first = await scan(client);
  if (first.unfinished.length > 0) await sleep(RESCAN_DELAY_MS);
  const second = first.unfinished.length > 0 ? await scan(client) : first;
  const firstScanOpIds = new Set(first.unfinished.map(({ opId }) => opId));
  const unfinished = second.unfinished.filter(({ opId }) => firstScanOpIds.has(opId));
  const waitsForServer = ({ kind }: Operation): boolean => isServerMissing && kind === "retirement";
  return [
    ...unfinished.filter((operation) => !waitsForServer(operation)).map(finding),
    ...waitingRetirements(unfinished.filter(waitsForServer).length),
    ...second.unreadable.map((key): Finding => ({
      check: CHECK,
      level: "error",
      message: `ledger row ${key} is malformed or belongs to no actor`,
      next: "the row cannot be used; compare it with a backup, or restore the space",
    })),
  ];
}

async function scan(client: Pick<CommandClient, "askAuth">): Promise<ScanResult> {
  const unfinished: Operation[] = [];
  const unreadable: string[] = [];
  for await (const page of eachPage((at) => client.askAuth("operation-list", at, OperationListAnswer))) {
    unfinished.push(...page.operations);
    unreadable.push(...page.unreadable);
  }
  return { unfinished, unreadable };
}

function finding({ owner, actor, lifecycleUid, kind, opId }: Operation): Finding {
  const principal = dotForm({ owner, actor });
  return {
    check: CHECK,
    level: "warning",
    message: `${principal} (${lifecycleUid}) cannot sign in: ${kind} ${opId} is unfinished`,
    next: completionAdvice(kind, principal, lifecycleUid),
  };
}

/** Each run that ends is retired, and no retirement can finish until every server confirms the disconnection. */
function waitingRetirements(count: number): Finding[] {
  if (count === 0) return [];
  return [
    {
      check: CHECK,
      level: "warning",
      message: `ended runs and revoked actors wait for the missing server to confirm that they are disconnected (${count} in all)`,
      next: "start or replace that server, and then check again",
    },
  ];
}

function completionAdvice(kind: string, principal: string, uid: string): string {
  switch (kind) {
    case "retirement":
      return `complete it: cotal actor retire ${principal} --uid ${uid}`;
    case "takeover":
      return `complete it: cotal actor rotate ${principal}; or, if the process that started it has exited, retire the actor: cotal actor retire ${principal} --uid ${uid}`;
    case "activation":
      return `sign in as that actor to complete it, or revoke the actor: cotal actor revoke ${principal}`;
    default:
      return "wait for the program that started it to finish, or run that program again";
  }
}
