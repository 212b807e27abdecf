/** `thread.ts` and all that it imports, as one script. `scripts/bundle-client.ts` writes this module. */
export declare const threadSource: string;
