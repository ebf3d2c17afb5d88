/** Names of the endpoint commands behind Serving (signed commands over HTTP). */

/** Served by the serving gateway, for the operator. */
export const ServingCommand = {
  Publish: "publish",
  Retire: "retire",
  Policy: "policy",
  Expire: "expire",
  Services: "services",
} as const;
export type ServingCommand = (typeof ServingCommand)[keyof typeof ServingCommand];

/** Served by applications, for the serving gateway. */
export const ApplicationCommand = { Invoke: "serving-invoke", Cancel: "serving-cancel" } as const;
