/** Formats values for display. */
import { hasDeadline } from "../../../shared/checkpoints/contract/deadline.ts";
import type { Me } from "../data/api.ts";
import { addressLabel } from "../../../shared/identity/contract/people.ts";

const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });
const DATE = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric", hour: "numeric", minute: "2-digit" });
const YEAR = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

/** Formats a time, with its date unless that is today. Senders choose message times, so `at` may be out of range. */
export function clock(at: number): string {
  const date = new Date(at);
  if (Number.isNaN(date.getTime())) return "unknown time";
  const now = new Date();
  if (date.getFullYear() !== now.getFullYear()) return YEAR.format(date);
  return (date.toDateString() === now.toDateString() ? TIME : DATE).format(date);
}

export const expiry = (deadline: number | undefined): string =>
  hasDeadline(deadline) ? `expires ${clock(deadline)}` : "no deadline";

export function duration(ms: number): string {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60_000) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  const minutes = Math.floor(ms / 60_000);
  const seconds = Math.floor(ms / 1000) % 60;
  if (minutes < 5 && seconds > 0) return `${minutes} min ${seconds} s`;
  if (minutes < 60) return `${minutes} min`;
  return minutes < 2880 ? `${Math.floor(minutes / 60)} h ${minutes % 60} min` : `${Math.round(minutes / 1440)} days`;
}

export const capitalise = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Shows people by name, and omits the owner from the user's own actors. */
export const shortId = (id: string, { owner, names }: Me): string => addressLabel(id, owner, names);

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

export const money = (cost: { amount: number; currency: string } | undefined): string =>
  cost === undefined
    ? "unknown"
    : `${cost.amount.toFixed(cost.amount > 0 && cost.amount < 0.1 ? 4 : 2)} ${cost.currency}`;
