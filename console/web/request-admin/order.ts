/** Orders a page of requests so that each child follows its parent. */
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";

type Entry = Pick<RequestEntry, "id" | "parent" | "createdAt">;
export type Placed<T> = { readonly request: T; readonly depth: number };

/** A family takes the position of its first member in `requests`. Children are in the order in which they were sent. */
export function parentsFirst<T extends Entry>(requests: readonly T[]): Placed<T>[] {
  const byId = new Map(requests.map((request) => [request.id, request]));
  const rootOf = (request: T): T => {
    const parent = byId.get(request.parent ?? "");
    return parent === undefined ? request : rootOf(parent);
  };
  const familyOf = (request: T, depth: number): Placed<T>[] => [
    { request, depth },
    ...requests
      .filter(({ parent }) => parent === request.id)
      .toSorted((a, b) => a.createdAt - b.createdAt)
      .flatMap((child) => familyOf(child, depth + 1)),
  ];
  return [...new Set(requests.map(rootOf))].flatMap((root) => familyOf(root, 0));
}
