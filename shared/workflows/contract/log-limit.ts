/** How much of its log a run keeps, and how clients say that. */

export const MAX_LOG_LINES = 100;

export const LOG_LIMIT_NOTICE = `A run keeps only the last ${MAX_LOG_LINES} lines of its log, so earlier ones may be missing.`;

export const mayLackLines = (lines: readonly unknown[]): boolean => lines.length >= MAX_LOG_LINES;
