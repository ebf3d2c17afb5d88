/** What a step can wait for. */
export const WAIT_REASONS = ["token", "disk", "forge", "registry"] as const;
export type WaitReason = (typeof WAIT_REASONS)[number];
