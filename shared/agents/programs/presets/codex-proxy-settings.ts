/** What the Codex proxy reads from `COTAL_CODEX_SETTINGS`. */
export type ProxySettings = {
  /** Starts the real Codex. */
  readonly command: readonly string[];
  /** The directories whose `.codex` settings it must ignore, innermost first. */
  readonly untrusted: readonly string[];
  /** Whether it must not read the repository's instruction files, because Cotal gives it their text. */
  readonly skipsInstructions?: boolean;
  /** Whether it runs in Cotal's sandbox. */
  readonly isSandboxed?: boolean;
  /** Whether the model gets its tool for questions, which it otherwise has only while it plans. */
  readonly hasQuestionTool?: boolean;
};
