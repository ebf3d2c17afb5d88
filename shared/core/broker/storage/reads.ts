/** Entry point for stream reads: consistent leader reads, and pages that may be stale. */
export { type StoredEntry, type StreamPosition, entriesAfter, leaderGet, leaderLast, leaderNext } from "./leader.ts";
export { type Page, type PageRequest, directPage } from "./pages.ts";
export { type BucketRow, type RowPage, type RowPageRequest, allRows, rowPage } from "./rows.ts";
export { isKvTombstone } from "./stored-headers.ts";
