/** A workflow that comes with Cotal, and that a user's workflow can import. Its paths start at the package's root. */
export type BuiltInWorkflow = {
  /** The name by which it is imported. */
  readonly specifier: string;
  readonly entry: string;
  /** A user's workflow that only calls it. `cotal init` copies this file. */
  readonly template: string;
  /** What a stored program imports in place of `specifier`. It cannot change, because triggers store such programs. */
  readonly storedEntry: string;
  /** The entry imports only these. Listing them saves parsing each one to find its imports. */
  readonly importedFolders: readonly string[];
  readonly importedFiles: readonly string[];
  /** The folder of all the application's workflows, and every other file that they import. They ship as source. */
  readonly shipped: readonly string[];
};
