/** A stored run replays only if this version hashes the same fields of each step's input as the one that recorded it. */
import { expect, test } from "vitest";
import { digestOfHashedInputs } from "../hashed-inputs.ts";

// These digests come from the source of 0.6.0. Do not change them: list a new field in the option's `unhashed`.
test.each([
  ["ask", "sha256:fbe6eee6ad299825a628165f68cf4d4b81558b076fb7745acc79ece804a98abe"],
  ["call", "sha256:4ee407af2f72aeba98ae6cd0ff686995dd3581ba2e8a93423ae8899f605107d7"],
  ["child", "sha256:0d14a8f0988fea579004c7b71aa136e664507eac58207b4c0c674234b55f12d5"],
  ["conclave", "sha256:d0c0df72b79ca36b2f1856976213025c46aa767b00072e4f7a3c44b9189a4fa4"],
  ["defer", "sha256:067f33ee71044e9b421e11130ad2a9da83bca191e18a09da752d7cae7f211cac"],
  ["despawn", "sha256:e1a7c730afce36293258e2dbdcc01dbd8d782b2a1730cfd9c8afb99fa053d6ff"],
  ["fanOut", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["monitor", "sha256:e1a7c730afce36293258e2dbdcc01dbd8d782b2a1730cfd9c8afb99fa053d6ff"],
  ["notify", "sha256:cbd2798e968dccab0b953b76ac5c0ccb4ad9e1b70a8b7bc02bd539836100f2d2"],
  ["once", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["parallel", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["participant", "sha256:4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945"],
  ["post", "sha256:5119e024eb0149e9e27d828be23cff7842afcf3742801fed6bbf282204fa6844"],
  ["race", "sha256:5f0e9f851f82723a6dc59a801e14570883f020633ab4969b1f2dac5ef480da86"],
  ["receive", "sha256:68cf0b0b5d4687f49f8354a32980453628f53ad04f929fce68731abcf49ad823"],
  ["signal", "sha256:1c7cfd7d0dcbfd35fa7fc98458f6509467a0c8a8aaddcafef4b689cd83974610"],
  ["sleep", "sha256:4f90dcd5202c87b3d72f021e1d07a8c8c22eff4c7e350851431c59485700ef8c"],
  ["spawn", "sha256:6195ce27fafe95fccd2e2f5d1122c8af8f070417395e47f172bd4d37f55ebedd"],
  ["turn", "sha256:7800647361c537734601ebeaa08a5107dd4b5c62391581ba96ed676caf9d70bb"],
  ["wait", "sha256:a747cecfdcad0d19a56d5b63cae0334440e45863aae5610de962dfe3bf5d03c5"],
  ["waitUntil", "sha256:2c214c0bb37bb4ba052798aaf92cb0b391134cb95ba1d594db3c1cbca33d50c4"],
])("the hash of the step %s has the fields that it had in 0.6.0", (kind, released) => {
  expect(digestOfHashedInputs(kind)).toBe(released);
});
