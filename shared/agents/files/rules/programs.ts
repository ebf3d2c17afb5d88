/** What permission rules know about the arguments of common programs. Any other program may run its arguments. */

const FORCE = { "--force": "-f" };
const RECURSIVE = { "--recursive": "-r", "-R": "-r" };
/** Other spellings of options, by the words that a rule has. */
const SPELLINGS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  rm: { ...FORCE, ...RECURSIVE },
  cp: { ...FORCE, ...RECURSIVE },
  mv: FORCE,
  chmod: { "--recursive": "-R" },
  chown: { "--recursive": "-R" },
  git: { ...FORCE, "--delete": "-d" },
  "git add": { "--all": "-A" },
  "git branch": { "-D": "-d -f" },
  "git commit": { "--no-verify": "-n", "--all": "-a" },
  npm: { ...FORCE, "--global": "-g" },
};
/** In these, `-exec` is one option and not four. */
const ONE_DASH = /^(?:find|go|java|terraform|tofu|openssl|ffmpeg|gcc|clang|xcodebuild)$/;

/** Returns a function that gives an argument one spelling, such as `-r -f` for `-Rf`. `rule` has a rule's words. */
export function optionReader(rule: readonly string[]): (word: string) => string[] {
  const known = Object.entries(SPELLINGS).filter(([key]) => key.split(" ").every((word) => rule.includes(word)));
  const spellings = new Map(known.flatMap(([, options]) => Object.entries(options)));
  const hasGroups = rule.length > 0 && !rule.some((word) => ONE_DASH.test(word));
  return (word) => {
    const parts =
      hasGroups && /^-[a-z]+$/i.test(word)
        ? Array.from(word.slice(1), (letter) => `-${letter}`)
        : (/^(-[\w-]+)=(.*)$/s.exec(word)?.slice(1) ?? [word]);
    return parts.flatMap((part) => spellings.get(part)?.split(" ") ?? part);
  };
}

/** `at` is the position of `git`. Returns undefined after an option that is not known, since it may take a value. */
export function gitSubcommand(words: readonly string[], at: number): string | undefined {
  let next = at + 1;
  while (words[next] === "-C" || words[next] === "--no-pager") next += words[next] === "-C" ? 2 : 1;
  return words[next]?.startsWith("-") === true ? undefined : words[next];
}

/** Whether a subcommand's arguments are only names and messages, unlike those of `git subtree` or `git rebase`. */
export const isLocalGit = (subcommand = ""): boolean =>
  /^(?:add|blame|branch|checkout|commit|diff|log|merge|restore|show|stash|status|switch|tag)$/.test(subcommand);

/** Whether a command's arguments are only names, messages and search patterns. */
export const takesOnlyText = (words: readonly string[]): boolean =>
  /^(?:[ef]?grep|rg|ls|cd|wc|man|which)$/.test(words[0] ?? "") ||
  (words[0] === "gh" && /^(?:pr|issue)$/.test(words[1] ?? "")) ||
  (words[0] === "git" && isLocalGit(gitSubcommand(words, 0)));

/** Whether a command only prints text, which another could then run. */
export const printsText = ([program = ""]: readonly string[]): boolean =>
  /^(?:echo|printf|cat|head|tail|tee)$/.test(program);
