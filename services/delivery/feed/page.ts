/**
 * Builds one page of a bucket listing, limited in rows read and bytes returned.
 *
 * The first item is always included, so that paging makes progress. Unreadable rows are counted and skipped.
 */
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import type { BucketRow, RowPageRequest } from "../../../shared/core/broker/storage/reads.ts";

/** Room for about five worst-case members, each with eight patterns of 4,096 characters. */
const MAX_BYTES = 160_000;
const PAGE = 200;

/** `cursor` is absent on the last page. */
type ListingPage<T> = { readonly shown: T[]; readonly unreadable: number; readonly cursor?: number };

/** Maps each row except delete markers through `toItem`, which returns `undefined` to skip a row. */
export async function listingPage<T extends object>(
  bucket: Bucket,
  options: Pick<RowPageRequest, "via" | "cursor">,
  toItem: (row: BucketRow) => T | "unreadable" | undefined,
): Promise<ListingPage<T>> {
  const page = await bucket.page({ limit: PAGE, ...options });
  const shown: T[] = [];
  let unreadable = 0;
  let bytes = 0;
  for (const row of page.rows) {
    const item = row.kind === "marker" ? undefined : toItem(row);
    if (item === undefined) continue;
    if (item === "unreadable") unreadable += 1;
    else {
      bytes += JSON.stringify(item).length;
      if (bytes > MAX_BYTES && shown.length > 0) return { shown, unreadable, cursor: row.seq };
      shown.push(item);
    }
  }
  return page.cursor === undefined ? { shown, unreadable } : { shown, unreadable, cursor: page.cursor };
}
