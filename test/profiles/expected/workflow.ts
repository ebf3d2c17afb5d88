/** The workflow host stores run records. Appending to a journal and pruning need credentials of their own. */
import { servedBy } from "./delivery.ts";
import {
  type Expected,
  NONCE,
  type Who,
  caller,
  callerDeny,
  callerMust,
  calls,
  callsOf,
  dot,
  pub,
  sub,
} from "./kit.ts";

const COMMANDS = [
  ..."start fork list show steps outline answer cancel resume migrate signal prune erase"
    .split(" ")
    .map((verb) => `run-${verb}`),
  ..."set list delete".split(" ").map((verb) => `schedule-${verb}`),
  "describe",
];

const neverBesideJournals = (who: Who) => [
  ...sub(">", `cotal.${who.space}.>`, `cotal.${who.space}.inst.>`, "$KV.>", "$JS.>", "$SYS.>", "_INBOX.>"),
  ...pub(`cotal.${who.space}.chat.${dot(who)}.general`),
  ...pub(`$KV.cotal_auth_${who.space}.actor.x`, `$JS.API.STREAM.MSG.GET.DM_${who.space}`),
  ...pub(`cotal.${who.space}.ep.one.auth.actor-grant.${caller(who)}.${NONCE}`),
];
const never = (who: Who) => [...neverBesideJournals(who), ...pub(`cotal.${who.space}.wfj.other`)];

export function workflowFront(who: Who): Expected {
  const { space: s, uid, epoch } = who;
  const must = [
    ...callerMust(who),
    ...COMMANDS.flatMap((command) => servedBy(who, "workflow", command)),
    ...pub(
      `cotal.${s}.ep.reply.workflow.${uid}.${epoch}.*.*.*.*`,
      `cotal.${s}.ep.v1.reply.workflow.${uid}.${epoch}.*.*.*.*.*`,
    ),
    ...calls(who, "register", "checkpoint", "run-data-prune", "reserve-release"),
    ...callsOf("delivery", who, "requester"),
    ...callsOf("auth", who, "run-admit", "run-login", "run-retire", "run-identity-prune"),
  ];
  return { account: "front", must, deny: callerDeny(who), mustNot: never(who) };
}

export function workflowStore(who: Who): Expected {
  const { space: s } = who;
  const buckets = ["workflow", "records", "admission", "acl", "leases"].map((name) => `KV_cotal_${name}`);
  const must = [
    ...sub(`_INBOX_${who.connId}.>`, `$KV.cotal_workflow_${s}.>`, `$KV.cotal_records_${s}.>`),
    ...sub(`cotal.${s}.chat.>`, `cotal.${s}.epf.>`, `cotal.${s}.wfhost.>`),
    ...pub(...[...buckets, "WFJ", "CHAT", "EPF"].map((name) => `$JS.API.STREAM.MSG.GET.${name}_${s}`)),
    ...pub(`$JS.API.STREAM.INFO.CHAT_${s}`, `$JS.API.STREAM.INFO.KV_cotal_leases_${s}`, `cotal.${s}.wfhost.>`),
    ...pub(`$KV.cotal_workflow_${s}.>`, `$JS.API.DIRECT.GET.KV_cotal_workflow_${s}`),
    ...pub(`cotal.${s}.daemon.heartbeat`),
    ...pub(`$KV.cotal_admission_${s}.>`, `$KV.cotal_leases_${s}.lease.workflow.>`),
    ...pub(...["run", "notice", "migration"].map((kind) => `$KV.cotal_records_${s}.${kind}.workflow.>`)),
    ...pub(...["CREATE", "MSG.NEXT", "DELETE"].map((verb) => `$JS.API.CONSUMER.${verb}.WFJ_${s}.*`)),
  ];
  return { account: "store", must, deny: [], mustNot: [...never(who), ...pub(`$JS.API.STREAM.PURGE.WFJ_${s}`)] };
}

export function runJournal(who: Who, runId: string): Expected {
  const must = [...sub(`_INBOX_${who.connId}.>`), ...pub(`cotal.${who.space}.wfj.${runId}`)];
  return { account: "store", must, deny: [], mustNot: never(who) };
}

export function journalWriter(who: Who): Expected {
  const { space: s } = who;
  const must = [...sub(`_INBOX_${who.connId}.>`), ...pub(`cotal.${s}.wfj.*`)];
  const mustNot = [
    ...neverBesideJournals(who),
    ...sub(`cotal.${s}.wfj.other`),
    ...pub(`$KV.cotal_workflow_${s}.x`, `$KV.cotal_admission_${s}.x`),
    ...pub(`$JS.API.STREAM.PURGE.WFJ_${s}`, `$JS.API.STREAM.MSG.GET.WFJ_${s}`),
  ];
  return { account: "store", must, deny: [], mustNot };
}
