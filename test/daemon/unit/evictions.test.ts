import { expect, test } from "vitest";
import { evictViaDelivery } from "../../../shared/daemon/evictions.ts";
import { OWNER } from "../../support/identity/authority-dependencies.ts";

test.each([
  [undefined, [["a"], ["b"], ["c"], ["d"], ["e", "f"]]],
  [{ maxSingle: 1, delayMs: 1 }, [["a"], ["b", "c", "d", "e", "f"]]],
])("with batching %j, concurrent evictions share a request, and each gets its own verdict", async (batching, sent) => {
  const requests = [];
  const call = async (_endpoint, _command, { principals }) => {
    requests.push(principals.map(({ actor }) => actor));
    const verdicts = principals.map((who) => ({
      ...who,
      found: 1,
      closed: 0,
      state: who.actor === "f" ? "live" : "gone",
    }));
    return { data: { principals: verdicts } };
  };
  const evict = evictViaDelivery(
    () => call,
    () => Promise.reject(new Error("scanned")),
    batching,
  );
  const results = await Promise.all(["a", "b", "c", "d", "e", "f"].map((actor) => evict({ owner: OWNER, actor })));
  expect(results.map(({ kind }) => kind)).toEqual(["none", "none", "none", "none", "none", "some"]);
  expect(requests).toEqual(sent);
});
