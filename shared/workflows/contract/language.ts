/**
 * Sends a program's language with its source, because the arguments of released commands cannot gain a field. The mark
 * is not valid JavaScript, so a host of an earlier release refuses the program instead of running it in language 1.
 */
import { badRequest } from "../../core/contract/errors.ts";

/** Selects the language of a new run. */
export type LanguageOption = {
  /** `"2"` is the standard language. Default: `"1"`. Forks, migrations and child runs keep their run's language. */
  readonly language?: "1" | "2" | undefined;
};

const MARK = "@language 2 (upgrade the workflow host)\n";

export function withLanguage<T extends { source: string }>({
  language = "1",
  ...args
}: T & LanguageOption): Omit<T & LanguageOption, "language"> {
  if (language === "1") return args;
  if (language === "2") return { ...args, source: MARK + args.source };
  throw badRequest(`the language ${JSON.stringify(language)} is unknown`, 'use "1" or "2"');
}

export const splitLanguage = (text: string): { readonly source: string; readonly language: string } =>
  text.startsWith(MARK) ? { source: text.slice(MARK.length), language: "2" } : { source: text, language: "1" };
