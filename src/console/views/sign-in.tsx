// Asks for a token. The console shows this when the node requires credentials, or when the operator needs more rights.

import type { JSX } from "preact";
import { Heading } from "../parts/layout.tsx";
import { setToken, update } from "../state.ts";

function submit(event: SubmitEvent): void {
  event.preventDefault();
  setToken(String(new FormData(event.target as HTMLFormElement).get("token")).trim());
}

const isExposed = !isSecureContext;

export const SignIn = ({ problem, isRequired }: { problem: string; isRequired: boolean }): JSX.Element => (
  <form class="panel sign-in" onSubmit={submit}>
    <Heading title="Sign in" />
    <p class="muted">The access file of this node decides what you can see and do. The token stays in this tab.</p>
    {isExposed && (
      <p class="notice warn">This connection is not encrypted. Others on the network can read the token.</p>
    )}
    {problem !== "" && (
      <p class="notice bad" role="alert">
        The token was rejected: {problem}
      </p>
    )}
    <label>
      Token
      <input name="token" type="password" required pattern="\s*[!-~]+\s*" autocomplete="current-password" />
    </label>
    <button type="submit" class="primary">
      Sign in
    </button>
    {!isRequired && (
      <button type="button" onClick={() => update({ signIn: null })}>
        Back
      </button>
    )}
  </form>
);
