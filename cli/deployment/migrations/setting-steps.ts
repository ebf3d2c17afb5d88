/** The steps of docs/releases/0.10.0.md for settings, as in a `.env`. No message has a value, which could be a secret. */
import type { UpgradeStep } from "../../extension.ts";

type Settings = NodeJS.Dict<string>;

/** The names of 0.3.0 and earlier. */
export const NEW_NAMES = new Map([
  ["COTAL_AUTH_FACE", "COTAL_AUTH_LOOPBACK"],
  ["COTAL_AUTH_FACE_FILE", "COTAL_AUTH_LOOPBACK_FILE"],
  ["COTAL_AUTH_FACE_PORT", "COTAL_AUTH_LOOPBACK_PORT"],
  ["COTAL_AUTH_FACE_CAPABILITY", "COTAL_AUTH_LOOPBACK_SECRET_FILE"],
  ["COTAL_FACE_PORTS", "COTAL_LOOPBACK_PORT"],
  ["COTAL_SECOND_FACE_PORTS", "COTAL_SECOND_LOOPBACK_PORT"],
]);

type Rule = UpgradeStep & {
  readonly name: string;
  /** By default, the rule applies to any value. */
  readonly applies?: (value: string, settings: Settings) => boolean;
};

const RULES: readonly Rule[] = [
  ...Array.from(NEW_NAMES, ([name, newName]) => ({ name, message: "is now ignored", next: `rename it to ${newName}` })),
  {
    name: "COTAL_AUTH_ROLES",
    applies: (value) => value.includes("plane"),
    message: 'has the role "plane", which is now refused',
    next: "write primary",
  },
  {
    name: "COTAL_NODE_IMAGE",
    applies: (value) => Number(/\bnode:(\d+)/.exec(value)?.[1] ?? 0) < 26 || value.includes("alpine"),
    message: "must now name an image with Node 26 and glibc",
    next: "change or remove it; agents can keep their image with COTAL_MANAGER_BASE_IMAGE",
  },
  {
    name: "COTAL_BROKER_SYNC",
    applies: (value) => value !== "always",
    message: "keeps the broker from syncing every write, which is now the default",
    next: "remove it, unless a power cut may lose confirmed writes",
  },
  {
    name: "COTAL_IDP_ISSUER",
    applies: (_, settings) => !settings["COTAL_IDP_REQUIRED_CLAIMS"] && !settings["COTAL_AUTH_POLICY"],
    message: "no longer lets anyone join who has an account there",
    next: "set COTAL_IDP_REQUIRED_CLAIMS, or run cotal actor grant for each new person and actor",
  },
  {
    name: "COTAL_MANAGER_EXECUTION",
    applies: (value) => value === "none",
    message: "is none, so the manager now refuses work instead of passing it on",
    next: "to pass it on to other managers, write forward",
  },
  ...["COTAL_A2A_CONCURRENCY", "COTAL_A2A_PER_CALLER"].map((name) => ({
    name,
    message: "now limits each publication, and not the whole space",
    next: "check its value",
  })),
  {
    name: "COTAL_STRICT",
    applies: (value) => value !== "true" && value !== "false",
    message: "is neither true nor false, which every client now refuses",
    next: "correct or remove it",
  },
];

/** `others` are the settings of the deployment's other files, on which a step can depend. */
export const settingSteps = (settings: Settings, file = ".env", others: Settings = {}): UpgradeStep[] =>
  RULES.flatMap(({ name, applies, message, next }) => {
    const value = settings[name];
    const isDue = value && (applies?.(value, { ...others, ...settings }) ?? true);
    return isDue ? { message: `${name} in ${file} ${message}`, next } : [];
  });
