/** How the warnings about a turn begin. An agent's `detail` joins them with others, such as those about its persona. */
export const TurnWarning = {
  Silent: "it has been silent",
  LongCall: "a tool call has been running",
  Failed: "its last turn failed",
  GaveUp: "it gave up its last message",
} as const;

export const hasTurnWarning = (detail: string): boolean =>
  Object.values(TurnWarning).some((start) => detail.includes(start));
