/** Metrics for files. They never include an owner or a digest. */
import type { Metrics } from "../../../shared/daemon/process/metrics.ts";
import type { FileUsage } from "../../../shared/messaging/contract/files.ts";

export type FileTelemetry = {
  readonly onTransfer: (direction: "upload" | "download", bytes: number) => void;
  readonly onRefused: (reason: "size" | "quota" | "digest") => void;
  readonly onRemoved: (reason: "expired" | "abandoned" | "aborted" | "requested") => void;
  readonly onUsage: (usage: FileUsage) => void;
};

export function fileTelemetry(metrics: Metrics): (space: string) => FileTelemetry {
  const transferred = metrics.counter({
    name: `${metrics.prefix}file_transfer_bytes_total`,
    help: "Bytes of files, by direction: `upload` or `download`.",
    labels: ["space", "direction"],
  });
  const refused = metrics.counter({
    name: `${metrics.prefix}files_refused_total`,
    help: "Uploads that were refused, by reason: `size`, `quota` or `digest`.",
    labels: ["space", "reason"],
  });
  const removed = metrics.counter({
    name: `${metrics.prefix}files_removed_total`,
    help: "Files and uploads that were removed, by reason: `expired`, `abandoned`, `aborted` or `requested`.",
    labels: ["space", "reason"],
  });
  const stored = metrics.gauge({
    name: `${metrics.prefix}file_stored_bytes`,
    help: "Size of the space's files as quotas count it, measured every six minutes.",
    labels: ["space"],
  });
  return (space) => ({
    onTransfer: (direction, bytes) => transferred.inc({ space, direction }, bytes),
    onRefused: (reason) => refused.inc({ space, reason }),
    onRemoved: (reason) => removed.inc({ space, reason }),
    onUsage: ({ bytes }) => stored.set({ space }, bytes),
  });
}
