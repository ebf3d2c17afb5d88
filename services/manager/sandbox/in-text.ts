/** Finds the field `sandbox` in a persona's text. */
const FRONT_MATTER = /^\s*---[^]*?^(?:---|\.\.\.)\s*$/m;
const SANDBOX_FIELD = /(?:^|[{,])\s*["']?sandbox["']?\s*:(?!\s*["']?(?:false|no|off)\b)/im;

/** Does not parse the text, so it also answers for a stored persona that is invalid. */
export const asksForSandbox = (text: string): boolean => SANDBOX_FIELD.test(FRONT_MATTER.exec(text)?.[0] ?? "");
