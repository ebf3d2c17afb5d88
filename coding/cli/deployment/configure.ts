/** The first step of `deploy/setup`: asks, prepares the forge, and writes the host's files. */
import { randomBytes } from "node:crypto";
import type { PresetName } from "../../../shared/agents/files/persona.ts";
import { SIGN_IN_CHECKS } from "../../../shared/agents/programs/sign-in.ts";
import { ForgeError } from "../../forge/http.ts";
import { notExecuted } from "../../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import { EnvFile } from "../../../cli/deployment/env-file.ts";
import { type Answers, FILES, readAnswers, saveAnswers } from "../../../cli/deployment/setup/answers.ts";
import { certificatesIn, writeCertificates } from "../../../cli/deployment/setup/certificates.ts";
import { addAlerts, addPrograms, applyAnswers, managersOverlay } from "./compose-files.ts";
import { Account, type Site, findSite, issuerOf } from "./forge.ts";
import { type Interview, interview, readGivenFile } from "./interview.ts";
import { type SetupOptions, parse, parseOptions } from "./options.ts";
import { presetsOf } from "./personas.ts";
import type { Questions } from "./questions.ts";
import { assertHasProvider, needsRegistration, register } from "./registration.ts";

/** The programs that need only one key. The operator puts the others' variables in agents.env. */
const KEY_VARIABLES: Readonly<Partial<Record<PresetName, string>>> = {
  claude: "ANTHROPIC_API_KEY",
  codex: "OPENAI_API_KEY",
  gemini: "GEMINI_API_KEY",
};

type Context = { readonly checkout: Checkout; readonly out: Output; readonly questions: Questions };

export async function configure({ checkout, out, questions }: Context, args: readonly string[]): Promise<void> {
  const env = new EnvFile(checkout, ".env");
  const options = parseOptions(args);
  const trusted = trustedAuthorities(checkout, options);
  const checkAccess: Interview["checkAccess"] = async (forge, repository, token) => {
    const site = await findSite(forge, trusted);
    assertHasProvider(site, env);
    if ((await checkPushAccess(new Account(site, token), repository)) === "allowed") return;
    out.lines(
      `Not verified: whether the token may push to ${repository}. The forge does not say, as GitHub does not for an app.`,
      "  The manager tries a push when it starts, and cotal doctor reports a refusal. An app's token expires after an hour.",
    );
  };
  const context: Interview = { checkout, env, questions, options, checkAccess };
  const earlierHost = readAnswers(checkout)?.host;
  const { answers: given, managers, notifyUrl, alertUrl } = await interview(context);
  const presets = presetsOf(managers.flatMap(({ files }) => [...files]));
  const keys = await askForKeys(context, presets);
  const site = await findSite(given.forge, trusted);
  const ownerToken = await chooseOwnerToken(context, given);

  for (const { tokenFile, token, files } of managers) {
    checkout.write(tokenFile, `${token}\n`, "secret");
    for (const [file, text] of files) checkout.write(file, text, "public");
  }
  keys.save();
  if (notifyUrl !== "") checkout.write(FILES.notifyUrl, `${notifyUrl}\n`, "secret");
  await writeCertificates(checkout, given.host, trusted, out);
  checkout.write(FILES.managers, managersOverlay(given.forge, managers), "public");
  applyAnswers(env, given, earlierHost !== undefined && earlierHost !== given.host);
  addPrograms(env, presets);
  if (alertUrl !== "") addAlerts(env, alertUrl);
  if (checkout.has(FILES.notifyUrl)) env.addToList("COMPOSE_PROFILES", ",", ["notify"]);
  // Saved before the forge is changed too, so that a failure there loses no answer.
  saveAnswers(checkout, given);
  env.save();

  for (const { name, token } of managers) {
    const isNew = await new Account(site, token).ensureLabel(name, given.label);
    out.lines(`${isNew ? "Created" : "Found"} the label ${given.label} in ${name}.`);
  }
  const secret = webhookSecret(checkout);
  const answers = ownerToken
    ? await register({ site, owner: new Account(site, ownerToken), env, secret, out }, given)
    : given;
  if (!ownerToken) out.lines("Left the webhook as it is. To check it too, pass --admin-token-file.");
  const members = await identifyMembers(site, new Account(site, managers[0]?.token ?? ""), env, answers);
  saveAnswers(checkout, { ...answers, members });
  env.save();
  out.lines(`Wrote .env, ${FILES.answers} and the files of ${managers.map(({ name }) => name).join(", ")}.`);
}

/** Includes the authorities that the containers trust now, and so those of the shell's `NODE_EXTRA_CA_CERTS`. */
function trustedAuthorities(checkout: Checkout, { caFile }: SetupOptions): string[] {
  const given = caFile === undefined ? undefined : readGivenFile(checkout, "--ca-file", caFile);
  if (given !== undefined && certificatesIn(given).length === 0)
    throw new UsageError(`--ca-file: ${caFile} has no certificate`, { next: "give a PEM file" });
  return certificatesIn(checkout.read(FILES.authorities), tryReadFile(process.env["NODE_EXTRA_CA_CERTS"] ?? ""), given);
}

async function checkPushAccess(account: Account, repository: string): ReturnType<Account["checkPushAccess"]> {
  try {
    return await account.checkPushAccess(repository);
  } catch (thrown) {
    if (!(thrown instanceof ForgeError && [401, 403].includes(thrown.status))) throw thrown;
    throw notExecuted(
      thrown.code,
      thrown.message,
      "pass --token-file with a valid token that has the documented scopes",
    );
  }
}

/** Returns an empty string if the forge needs no change and no token was given. */
async function chooseOwnerToken({ checkout, env, options, questions }: Interview, answers: Answers): Promise<string> {
  const flag = "--admin-token-file";
  if (options.adminTokenFile !== undefined) return parse.secret(readGivenFile(checkout, flag, options.adminTokenFile));
  if (!needsRegistration(answers, env)) return "";
  const text = "Access token of the repositories' admin, to create the webhook (not stored)";
  return questions.ask({ text, flag, isSecret: true, parse: parse.secret });
}

/** A key that stays missing is reported by `cotal doctor`. */
async function askForKeys({ checkout, questions }: Interview, presets: readonly PresetName[]): Promise<EnvFile> {
  const keys = new EnvFile(checkout, FILES.agentKeys);
  if (presets.includes("gemini")) keys.setDefault("GEMINI_CLI_TRUST_WORKSPACE", "true");
  for (const preset of presets) {
    const variable = KEY_VARIABLES[preset];
    const signIn = SIGN_IN_CHECKS[preset]?.({ env: keys.values(), cwd: "/nonexistent", platform: "linux" });
    if (variable === undefined || signIn !== "missing") continue;
    const key = await questions.ask({
      text: `${variable} for ${preset} (or add it to ${FILES.agentKeys} later)`,
      flag: FILES.agentKeys,
      fallback: "",
      isSecret: true,
      parse: (text) => text && parse.secret(text),
    });
    if (key !== "") keys.set(variable, key);
  }
  return keys;
}

function webhookSecret(checkout: Checkout): string {
  const secret = checkout.read(FILES.webhookSecret)?.trim() || randomBytes(32).toString("hex");
  checkout.write(FILES.webhookSecret, `${secret}\n`, "secret");
  return secret;
}

/** If people sign in at Gitea, their ids there let the operator grant permissions before their first sign-in. */
async function identifyMembers(
  site: Site,
  account: Account,
  env: EnvFile,
  { members }: Answers,
): Promise<Answers["members"]> {
  const issuer = env.get("COTAL_IDP_ISSUER") ?? "";
  if (site.kind !== "gitea" || issuer !== (await issuerOf(site).catch(() => undefined))) return members;
  return Promise.all(members.map(async ({ login }) => ({ login, subject: await account.userId(login) })));
}
