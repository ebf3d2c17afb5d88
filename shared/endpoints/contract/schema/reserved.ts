/**
 * The digests of the reserved commands that the provisioner answers for every endpoint (§13.3). Every endpoint
 * describes them, so they are written out instead of computed. A test compares them with the provisioner's schemas.
 */
export const RESERVED_DIGESTS: ReadonlyMap<string, { readonly inputDigest: string; readonly outputDigest: string }> =
  new Map([
    [
      "cancel",
      {
        inputDigest: "sha256:9e6f8b6e1e67258bb78bd45e8f4b8fab603cd59847886c0b5c7272d2342b92e6",
        outputDigest: "sha256:1a3e51f333b9aae59d7dbcea2116b8bfa21bc13e16a5308b9a8e3ada25eb8976",
      },
    ],
    [
      "resume",
      {
        inputDigest: "sha256:72fa85f394ce2aca33e8ebf45c66f5dae44e5bc66ab112a6303d95a694fb1299",
        outputDigest: "sha256:b6c78384a92877ed53a1d0421b6daea32f1f82ab04eb4ea3a3dc0acf211b44b1",
      },
    ],
    [
      "lease",
      {
        inputDigest: "sha256:f75ccff85fc468e68057e473f13021c389f162894fded51927ae8d2a6f291e0f",
        outputDigest: "sha256:23e27925ac7c5da07f0861dc27e3d91819b93d5cce0476d9b026d3af897365a8",
      },
    ],
    [
      "commit",
      {
        inputDigest: "sha256:bdc3213ecbc5b52255cb055bd148f92fa49cc0be0be9f88e23135f80548df119",
        outputDigest: "sha256:38e77ba50c1d67e4a8d4cd0967fac67b09b7861720d1574044e50c3de3c34d9d",
      },
    ],
  ]);
