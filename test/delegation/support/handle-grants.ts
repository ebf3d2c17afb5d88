/** Random grants over a few commands, targets and instances, so that two of them often overlap. */
import * as fc from "fast-check";
import type { HandleCommand, HandleGrant } from "../../../shared/delegation/contract/handles.ts";

export const ECHO = "com.example.echo";
export const OTHER_OWNER = `u_${"z".repeat(26)}`;
export const INSTANCES = ["i".repeat(26), "j".repeat(26)];

export function grantLists(commands: readonly HandleCommand[]): fc.Arbitrary<HandleGrant[]> {
  const common = { endpoint: fc.constant(ECHO), commands: fc.subarray([...commands], { minLength: 1, maxLength: 3 }) };
  const grant = fc.oneof(
    fc.record({
      ...common,
      reads: fc.subarray(["record", "record.note", "record.note.a", "record.notes", "event"], { maxLength: 1 }),
    }),
    fc.record({ ...common, instanceId: fc.constantFrom(...INSTANCES) }),
  );
  return fc.array(grant, { minLength: 1, maxLength: 2 });
}
