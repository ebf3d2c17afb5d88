/** The settings that hold the public listener's certificate. */
export const TLS_SETTING = {
  name: "public exchange",
  cert: "COTAL_AUTH_PUBLIC_TLS_CERT",
  key: "COTAL_AUTH_PUBLIC_TLS_KEY",
} as const;
