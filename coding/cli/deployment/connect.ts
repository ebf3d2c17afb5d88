/** The second step of `deploy/setup`, once the space runs: sets what the space itself stores. */
import { dirname, join } from "node:path";
import { z } from "zod";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { ActorAnswer } from "../../../shared/identity/contract/shapes.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { type CommandClient, operatorCredentials, withClient } from "../../../cli/core/connection/operator.ts";
import { DEFAULT_SPACE, type Target, resolveTarget } from "../../../cli/core/connection/target.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import { readStored } from "../../../cli/webhooks/files.ts";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import { EnvFile } from "../../../cli/deployment/env-file.ts";
import { becomeContainerUser, runProgram } from "../../../cli/deployment/programs.ts";
import { type Answers, FILES, OPERATOR_CLI, readAnswers } from "../../../cli/deployment/setup/answers.ts";
import { publicAddresses } from "./compose-files.ts";
import { REVIEW_TRIGGER_NAME, TRIGGER_NAME } from "./interview.ts";

const TASK = "Fix this issue";
const CAPABILITIES = [CapabilityName.Spawn, CapabilityName.Run, CapabilityName.Approve, CapabilityName.Review];

export async function connect(checkout: Checkout, out: Output): Promise<void> {
  const [answers, env] = [readAnswers(checkout), new EnvFile(checkout, ".env")];
  const [secret, notifyUrl] = [checkout.read(FILES.webhookSecret), checkout.read(FILES.notifyUrl)];
  if (answers === undefined || secret === undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, "the deployment is not configured", "run deploy/setup");
  becomeContainerUser();
  const space = env.get("COTAL_WEBHOOK_SPACE") ?? DEFAULT_SPACE;
  const cotal = (action: string, args: readonly string[], input = ""): Promise<string> =>
    runProgram(action, ["cotal", ...args, "--space", space], { input });

  const { label, budget, retention, repositories, members } = answers;
  const terms = {
    budget,
    repository: repositories.map(({ name }) => name).join(","),
    sender: members.map(({ login }) => login).join(","),
    "secret-file": "-",
  };
  const flags = Object.entries(terms).map(([name, value]) => `--${name}=${value}`);
  const triggers = [["do", TASK, "--follow", `--name=${TRIGGER_NAME}`, `--label=${label}`]];
  if (answers.reviewUrl !== undefined) triggers.push(["review", `--name=${REVIEW_TRIGGER_NAME}`]);
  for (const trigger of triggers)
    out.lines((await cotal("set the trigger", ["run", "trigger", ...trigger, ...flags], secret)).trimEnd());
  await cotal("set the retention", ["limits", "set", "work", "--age", retention]);
  out.lines(
    `Each task may use ${budget}. Finished tasks are kept ${retention === "none" ? "for good" : `for ${retention}`}.`,
  );
  if (notifyUrl !== undefined) {
    await cotal("set the notifications", ["notify", "set"], notifyUrl);
    out.lines(`Notifications go to ${new URL(notifyUrl.trim()).host}.`);
  }
  await grantMembers(resolveTarget({ space }), env, answers, out);

  const { broker, exchange } = publicAddresses(env, answers.host);
  out.lines(
    `Give each member ${FILES.authorities}. They sign in with:`,
    `  export NODE_EXTRA_CA_CERTS=$PWD/${FILES.authorities} COTAL_SERVER=${env.get("COTAL_AUTH_CLIENT_SERVERS") ?? broker}`,
    `  cotal login --exchange ${exchange}`,
  );
}

/** The owner token of each member whom set-up has granted permissions, by their login. */
const Granted = z.record(z.string(), z.string());

/** Grants each member once, so that running set-up again does not undo a revocation. */
async function grantMembers(target: Target, env: EnvFile, { members }: Answers, out: Output): Promise<void> {
  const file = join(dirname(webhookPaths(target).actors), "members.json");
  const granted = new Map(Object.entries(readStored(file, Granted) ?? {}));
  for (const [login, owner] of granted) {
    if (members.some((member) => member.login === login)) continue;
    out.lines(
      `The labels of ${login} no longer count. To end their access too: ${OPERATOR_CLI} actor revoke ${owner}.${OWN_ACTOR}`,
    );
    granted.delete(login);
  }
  await withClient(target, operatorCredentials(target), async (client) => {
    for (const { login, subject } of members.filter((member) => !granted.has(member.login))) {
      if (subject === undefined) {
        const command = `${OPERATOR_CLI} actor grant ${login}.${OWN_ACTOR} --add --capability ${CAPABILITIES.join(",")}`;
        out.lines(`Set-up cannot find ${login} at the identity provider. Once they have signed in, run: ${command}`);
        continue;
      }
      granted.set(login, await grant(client, env, login, subject));
      out.lines(`${login} may start tasks, and approve everyone's.`);
    }
  });
  writePrivate(file, JSON.stringify(Object.fromEntries(granted)));
}

/** Returns the person's owner token. Someone who has not signed in yet gets the channels that a sign-in would give. */
async function grant({ askAuth }: CommandClient, env: EnvFile, login: string, subject: string): Promise<string> {
  const who = { owner: { issuer: env.get("COTAL_IDP_ISSUER"), subject }, actor: OWN_ACTOR, capabilities: CAPABILITIES };
  const channels = (name: string): string[] => (env.get(name) === undefined ? [">"] : env.list(name, ","));
  const answer = await askAuth("actor-grant", { ...who, add: true }, ActorAnswer).catch((thrown: unknown) => {
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
    const allowSubscribe = channels("COTAL_AUTH_DEFAULT_SUBSCRIBE");
    const allowPublish = channels("COTAL_AUTH_DEFAULT_PUBLISH");
    return askAuth("actor-grant", { ...who, name: login, allowSubscribe, allowPublish }, ActorAnswer);
  });
  return answer.actor.owner;
}
