// Keeps secrets out of the error messages of nodes and commands.

/**
 * Hides the secrets that their form reveals, in case one was given as a path or in a mistyped option: the password of a
 * URL, a token of `lockmgr token`, and a JSON Web Token. A resolved path has only one slash after the scheme.
 */
export const withoutSecrets = (text: string): string =>
  text
    .replace(/(:\/\/?[^\s/:]*:)\S+@/g, "$1***@")
    .replace(/\blockmgr_[\w-]{43}(?![\w-])/g, "lockmgr_***")
    .replace(/\beyJ[\w-]+\.eyJ[\w-]+\.[\w-]*/g, "eyJ***");
