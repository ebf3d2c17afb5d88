/** For the first use of a feature that `cli/deployment/release/data-features.ts` looks for before a rollback. */
export const rollbackNote = (feature: string): string =>
  `Version 0.6.0 does not support ${feature}, so you cannot safely go back to it while that is in use.`;

/** Whether a workflow uses `cotal.request`. A mention in a comment or a string counts too. */
export const mentionsRequest = (source: string): boolean => /\bcotal(?:\s|\/\/\|)*\.\s*request\b/.test(source);
