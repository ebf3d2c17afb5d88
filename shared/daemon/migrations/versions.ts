/**
 * The data format of this version of Cotal. It rises with the first migration that any store gains after a release. A release
 * runs on the data of a later one only if both have the same format. The Dockerfile's label `cotal-data-format` repeats it.
 */
export const DATA_FORMAT = 10;

/** The lengths of a space's two lists of migrations, for the programs that check a space but do not migrate it. */
export const DATA_VERSIONS = { space: 5, ledger: 1 } as const;
