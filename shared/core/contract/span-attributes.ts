/** The names of Cotal's own attributes on exported trace spans. */
export const SpanAttribute = {
  Space: "cotal.space",
  RunId: "cotal.run.id",
  Caller: "cotal.caller",
  Result: "cotal.result",
} as const;
