/** Lets a client start programs on a workflow host of an earlier release. */
import { isCode } from "../core/broker/errors.ts";
import { ErrorCode } from "../core/contract/errors.ts";

/** Hosts up to 0.3.0 have no argument `language`, and would refuse even the default. */
export const languageUnlessDefault = (language: string): { language?: string } =>
  language === "1" ? {} : { language };

/** Hosts up to 0.6.0 take only plain text. Tested in test/upgrade/conflicts.long.test.ts. */
export const refusesCompressedSource = (thrown: unknown): boolean => isCode(thrown, ErrorCode.ContractMismatch);
