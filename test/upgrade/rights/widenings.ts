/**
 * The rights that existing grants have gained, each with its reason. Access to other owners' data or commands must be
 * opt-in instead: give it a capability or a stored choice.
 */
import {
  FIFTH_RELEASE,
  FIRST_RELEASE,
  FOURTH_RELEASE,
  SECOND_RELEASE,
  SIXTH_RELEASE,
  THIRD_RELEASE,
} from "../release.ts";

export type Widening = {
  /** The last release without these rights. */
  readonly after: string;
  /** Only a holder that already had one of these rights may gain them. */
  readonly given: readonly string[];
  readonly rights: readonly string[];
  readonly reason: string;
};

const ME = "OWNER.ACTOR.UID";
const calls = (endpoint: string, names: string) =>
  names.split(" ").map((name) => `pub ep.one.${endpoint}.${name}.${ME}.*`);
const instanceCalls = (endpoint: string, names: string) =>
  names.split(" ").map((name) => `pub ep.inst.${endpoint}.*.${name}.${ME}.*`);
const managerActions = (names: string) => names.split(" ").map((name) => `pub epj.manager.${name}.${ME}`);
const jetStream = (...subjects: string[]) => subjects.map((subject) => `pub jsapi.${subject}`);

const [FLEET, NOTES] = ["com_example_fleet", "com_example_notes"];
const MEMBER = ["pub inst.*.*.OWNER.ACTOR"];
const READER = ["sub $KV.cotal_presence_main.>"];
const SPAWNER = ["has spawn"];
const HISTORY = "CHAT_main.chathist_OWNER-ACTOR-UID";
const OWN_WORK = "`spawn` covers the manager's commands for the caller's own agents and tasks.";
const MEDIATED = "The delivery service answers these with only what the caller may already read.";

export const WIDENINGS: readonly Widening[] = [
  { after: SIXTH_RELEASE, given: SPAWNER, rights: managerActions("await-slot"), reason: OWN_WORK },
  {
    after: SIXTH_RELEASE,
    given: ["has approve"],
    rights: calls("provisioner", "service-pass-on"),
    reason: "It already chooses the callers of its owner's services.",
  },
  { after: SIXTH_RELEASE, given: MEMBER, rights: calls("delivery", "file-write"), reason: "The caller's own files." },
  {
    after: SIXTH_RELEASE,
    given: MEMBER,
    rights: [...calls("delivery", "request"), "pub update.*.*.OWNER.ACTOR", "sub update.OWNER.ACTOR.>"],
    reason: "The caller's own requests. It could already send a message to any actor or role.",
  },
  { after: SIXTH_RELEASE, given: READER, rights: calls("delivery", "file-read"), reason: MEDIATED },

  {
    after: FIFTH_RELEASE,
    given: SPAWNER,
    rights: [...calls("manager", "move-tasks"), ...managerActions("reserve")],
    reason: OWN_WORK,
  },
  {
    after: FIFTH_RELEASE,
    given: ["has supervise"],
    rights: calls("auth", "manager-register-own"),
    reason: "It could already register its manager over HTTP.",
  },
  {
    after: FIFTH_RELEASE,
    given: calls(FLEET, "stop.owner.OWNER"),
    rights: [calls, instanceCalls].flatMap((route) => route(FLEET, "stop.child.OWNER stop.ledger.OWNER")),
    reason:
      "Programs of 0.6.0 rely on it. Both modes reach only the caller's owner's actors, the endpoint must declare them, and an earlier SDK served them only with the host's own `checkTarget`.",
  },

  {
    after: FOURTH_RELEASE,
    given: MEMBER,
    rights: calls("auth", "session-close"),
    reason: "A party closes its own session.",
  },
  {
    after: FOURTH_RELEASE,
    given: SPAWNER,
    rights: [
      ...calls("manager", "steer standby repositories progress"),
      ...managerActions("labels use-repository try-tests pull-request commit-status"),
    ],
    reason: OWN_WORK,
  },
  {
    after: FOURTH_RELEASE,
    given: ["has serve"],
    rights: calls("auth", "session-offer"),
    reason: "A host offers sessions with its own endpoint.",
  },
  {
    after: FOURTH_RELEASE,
    given: ["has approve"],
    rights: calls("manager", "activity"),
    reason: "It could already read its agents' logs.",
  },

  {
    after: THIRD_RELEASE,
    given: READER,
    rights: jetStream(
      ...["presence", "channels", "records"].map((bucket) => `CONSUMER.CREATE.KV_cotal_${bucket}_main`),
      "CONSUMER.*.KV_cotal_records_main.>",
    ),
    reason: MEDIATED,
  },
  {
    after: THIRD_RELEASE,
    given: MEMBER,
    rights: [...calls("provisioner", "target-check"), ...calls("manager", "turn-yield")],
    reason: "The handlers accept only the endpoint's host, and the agent whose turn it is.",
  },
  {
    after: THIRD_RELEASE,
    given: SPAWNER,
    rights: [
      ...calls("manager", "upload slots resolve-agent"),
      ...managerActions("repository feedback issues comment"),
      ...["dec", "goal", "eff", "wrk.*"].map((fact) => `sub epf.*.${fact}.${ME}.>`),
    ],
    reason: OWN_WORK,
  },
  {
    after: THIRD_RELEASE,
    given: ["has run"],
    rights: calls("workflow", "run-signal"),
    reason: "It signals the runs that it could already answer and cancel.",
  },
  {
    after: THIRD_RELEASE,
    given: calls(FLEET, "list"),
    rights: [...instanceCalls(FLEET, "list describe stop.self stop.owner.OWNER"), `sub epe.${FLEET}.*.*.ev.>`],
    reason: "The same commands at a chosen instance, and the events that the capability covers.",
  },
  {
    after: THIRD_RELEASE,
    given: calls(FLEET, "audit"),
    rights: [...instanceCalls(FLEET, "audit describe"), `sub epe.${FLEET}.*.*.ev.*.audit`],
    reason: "The same for a named capability.",
  },
  {
    after: THIRD_RELEASE,
    given: calls(NOTES, "write"),
    rights: instanceCalls(NOTES, "write describe"),
    reason: "The same command of a service, at a chosen instance.",
  },

  {
    after: SECOND_RELEASE,
    given: READER,
    rights: [
      ...jetStream("INFO", "STREAM.>", "DIRECT.>", "CONSUMER.INFO.>"),
      ...jetStream("CONSUMER.*.KV_cotal_presence_main.>", "CONSUMER.*.KV_cotal_channels_main.>"),
      ...jetStream(`CONSUMER.*.${HISTORY}`, `CONSUMER.CREATE.${HISTORY}.>`, `CONSUMER.MSG.NEXT.${HISTORY}`),
      ...jetStream("CONSUMER.CREATE.DM_main.>", "CONSUMER.CREATE.TASK_main.>"),
    ],
    reason: MEDIATED,
  },
  {
    after: SECOND_RELEASE,
    given: SPAWNER,
    rights: [
      ...calls("manager", "suspend patch worktrees worktree-remove worktree-adopt"),
      ...managerActions("exec diff land spawn-custom"),
    ],
    reason: OWN_WORK,
  },

  { after: FIRST_RELEASE, given: READER, rights: calls("delivery", "watch"), reason: MEDIATED },
  {
    after: FIRST_RELEASE,
    given: MEMBER,
    rights: [
      `pub handled.${ME}`,
      ...calls("provisioner", "anchors service"),
      ...calls("auth", "handle-issue handle-redeem handle-revoke handle-list"),
      ...calls("delivery", "durable-page own-dms recipients goal goals"),
    ],
    reason: "Public keys, and the caller's own messages, goals, services and handles.",
  },
  {
    after: FIRST_RELEASE,
    given: ["has admin"],
    rights: calls("manager", "attach transcript-receive"),
    reason: "`admin` covers every owner's agents, and that release had no managed ones.",
  },
  {
    after: FIRST_RELEASE,
    given: SPAWNER,
    rights: [
      ...calls("manager", "ps inspect control membership despawn personas persona-set status models resolve-cwd"),
      ...calls("manager", "cancel resume"),
      ...managerActions("spawn turn ask"),
      `sub epn.*.${ME}.>`,
      `sub epe.*.*.*.goal.${ME}.>`,
    ],
    reason: OWN_WORK,
  },
  {
    after: FIRST_RELEASE,
    given: ["has supervise"],
    rights: calls("manager", "remote-list remote-remove"),
    reason: "Its owner's own managers.",
  },
  {
    after: FIRST_RELEASE,
    given: ["has serve"],
    rights: calls("provisioner", "checkpoint record trait-check handle-check"),
    reason: "A host's state and checks for its own endpoint.",
  },
];
