/** Reads and replaces the state that an agent's runner has saved. */
import { Journal, readJournaled } from "../../../services/manager/runner/journal/journal.ts";

type Agent = { readonly dir: string };

/** As JSON. */
export const savedState = ({ dir }: Agent): string => JSON.stringify(readJournaled(dir) ?? {});

export const replaceSavedState = ({ dir }: Agent, json: string): void => new Journal(dir).compact(JSON.parse(json));
