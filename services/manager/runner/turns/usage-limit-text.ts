/** Describes a provider's usage limit to people. */

/** Returns a time such as "Dec 30, 21:29 UTC", in this process's time zone. */
export function formatResetTime(resetsAt: number): string {
  return new Date(resetsAt).toLocaleString("en-US", {
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    hourCycle: "h23",
    timeZoneName: "short",
  });
}

/** Returns a phrase such as "usage limit reached; resets Dec 30, 21:29 UTC". */
export function describeUsageLimit({ resetsAt }: { readonly resetsAt?: number | undefined }): string {
  const when = resetsAt === undefined ? "its reset time is unknown" : `resets ${formatResetTime(resetsAt)}`;
  return `usage limit reached; ${when}`;
}
