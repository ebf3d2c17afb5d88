/** Classifies the names and values in a command or a file, for `find.ts`. */

/** Which values to hide: all, or only those that look randomly generated. */
export type Scope = "all" | "generated";

const SECRET_WORD =
  /(?:token|secret|passw(?:or)?d|passphrase|apikey)$|^(?:pass|pwd|pat|auth|authorization|bearer|cookie|credentials?|sig)$/;
const KEY_PURPOSE = /^(?:api|access|secret|private|auth|account|app|client|license|master|signing|encryption)$/;
const NOT_SECRET = /^(?:PWD|pass|auth|credentials|sig|pat|[Bb]earer)$/;

/** Programs that act on the files or processes that their arguments name. */
export const FILE_COMMAND =
  /(?<![\w.-])(?:rm|rmdir|unlink|shred|mv|cp|ln|dd|cat|tee|touch|truncate|chmod|chown|find|tar|scp|rsync|p?kill)(?=\s|$)/;
/** Programs that run their arguments, or send them elsewhere. */
export const RUN_COMMAND =
  /(?<![\w.-])(?:eval|exec|source|(?:ba|da|z|k|s)?sh|su|sudo|xargs|watch|node|perl|ruby|python3?|wget|reboot)(?=\s|$)/;

/** Programs that split their arguments into words again, so that quotes do not keep a value together. */
export const SPLITTING_COMMAND = /(?<![\w.-])(?:eval|ssh|su|watch|xargs|(?:ba|da|z|k)?sh +-\w*c(?! +["']))(?=\s)/;

/** Returns undefined if a variable, option or field of this name does not hold a secret. */
export function scopeOf(name: string): Scope | undefined {
  const words = name
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .split(/[^a-z]+/)
    .filter(Boolean);
  const isVariable = name === name.toUpperCase();
  const last = words.findLastIndex(
    (word, at) => SECRET_WORD.test(word) || (word === "key" && (isVariable || KEY_PURPOSE.test(words[at - 1] ?? ""))),
  );
  if (last < 0) return words.at(-1) === "key" ? "generated" : undefined;
  // A name such as TOKEN_FILE or --password-command usually describes something else.
  return last === words.length - 1 && !NOT_SECRET.test(name) ? "all" : "generated";
}

export function looksGenerated(value: string): boolean {
  const isMixed = (run: string): boolean => /\d/.test(run) && /[a-z]/i.test(run);
  return !/\s/.test(value) && (value.match(/[a-z\d]{12,}/gi) ?? []).some(isMixed);
}

/** Whether a value shows what a command does: a path, a URL, a variable, a substitution or another command. */
export function isMeaningful(value: string): boolean {
  // An AWS secret key can start with a slash.
  if (/^[a-z\d+/]{40}$/i.test(value) && looksGenerated(value)) return false;
  return (
    /(?:^|\s)(?:~|\.{0,2})\/|(?:^|\/)\.\.?(?:\/|$)|:\/\/|^\$[a-z_]\w*$|\$[({]|[`\n]|\s-|^\{\{/i.test(value) ||
    /^(?:true|false|null|none|nil|undefined)$/i.test(value) ||
    (/\s/.test(value) && /[;|&<>()]/.test(value)) ||
    FILE_COMMAND.test(value) ||
    RUN_COMMAND.test(value)
  );
}
