/** Builds findings: the errors and warnings that `cotal doctor` prints. */
import type { Drift } from "../../shared/core/broker/streams/ensure.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";

export const MAX_FINDINGS = 200;

export const show = (value: unknown): string => keepStart(value === undefined ? "missing" : JSON.stringify(value), 200);

export const differs = (what: string, { field, expected, found }: Drift): string =>
  `${what}: ${field} is ${show(found)}, expected ${show(expected)}`;

export const error = (check: string, message: string, next: string): Finding => ({
  check,
  level: "error",
  message,
  next,
});

export const warning = (check: string, message: string, next: string): Finding => ({
  check,
  level: "warning",
  message,
  next,
});
