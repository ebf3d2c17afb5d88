/** Managers outside the deployment. They receive requests only by instance id, and can call nothing but `relay`. */
import { type Expected, NONCE, type Who, caller, callerDeny, callerMust, callsOf, dot, pub, sub } from "./kit.ts";

export function remoteManager(who: Who, runsAgents: boolean): Expected {
  const { space: s, uid, epoch, stranger } = who;
  const presence = `$KV.cotal_presence_${s}.${who.owner}.*`;
  const call = (address: string): string => `cotal.${s}.ep.${address}.${caller(who)}.${NONCE}`;
  const served = ["peer", "describe", ...(runsAgents ? ["ps", "status", "models", "resolve-cwd"] : [])];
  return {
    account: "front",
    must: [
      ...(runsAgents
        ? [...callerMust(who), ...callsOf("manager", who, "relay"), ...sub(presence)]
        : sub(`_INBOX_${who.connId}.>`)),
      ...["ep", "ep.v1"].flatMap((rail) =>
        sub(...served.map((command) => `cotal.${s}.${rail}.inst.manager.${uid}.${command}.>`)),
      ),
      ...pub(
        `cotal.${s}.ep.reply.manager.${uid}.${epoch}.*.*.*.*`,
        `cotal.${s}.ep.v1.reply.manager.${uid}.${epoch}.*.*.*.*.*`,
      ),
    ],
    deny: runsAgents ? [...callerDeny(who), `${presence}.>`] : [],
    mustNot: [
      ...["peer", "relay", "ps", "describe"].map(
        (command) => ({ op: "sub", subject: `cotal.${s}.ep.one.manager.${command}.>`, queue: "manager" }) as const,
      ),
      ...sub(`cotal.${s}.ep.inst.manager.${uid}.spawn.>`, `cotal.${s}.chat.>`, `$KV.cotal_presence_${s}.>`),
      ...sub(...served.map((command) => `cotal.${s}.ep.inst.manager.${stranger.uid}.${command}.>`)),
      ...pub(call(`inst.manager.${stranger.uid}.peer`), call("one.manager.peer"), call("one.manager.despawn")),
      ...pub(call("one.auth.agent-enrol"), call("one.auth.manager-check"), call("one.provisioner.checkpoint")),
      ...pub(`$JS.API.CONSUMER.MSG.NEXT.EPF_${s}.eff_manager`, `cotal.${s}.chat.${dot(who)}.general`),
      ...pub(`cotal.${s}.ep.reply.manager.${stranger.uid}.${epoch}.${caller(stranger)}.${NONCE}`),
    ],
  };
}

/** An environment's manager before it has registered. */
export function environmentBootstrap(who: Who): Expected[] {
  const others = [
    "auth.actor-grant",
    "auth.authority-revoke",
    "auth.environment-admit",
    "auth.manager-check",
    "auth.manager-register",
    "auth.manager-register-own",
    "auth.platform-assign",
    "auth.platform-register",
    "manager.relay",
    "manager.spawn",
    "provisioner.register",
  ];
  return [
    {
      account: "front",
      must: [...callerMust(who), ...callsOf("auth", who, "environment-register", "bootstrap-status")],
      deny: callerDeny(who),
      mustNot: pub(...others.map((at) => `cotal.${who.space}.ep.one.${at}.${caller(who)}.${NONCE}`)),
    },
  ];
}
