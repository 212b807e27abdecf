// A change to a client that breaks a rule of the protocol.

export interface Bug {
  /** What the client then does wrong. */
  readonly name: string;
  /** A source file, from the root of the repository. */
  readonly file: string;
  /** Occurs once in the file. */
  readonly search: string;
  readonly replace: string;
  /**
   * The number of the rule, such as "C4", or the first words of one of its scripts, or of a scenario of the observer.
   * One of these must fail.
   */
  readonly rule: string;
}
