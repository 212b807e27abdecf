// Shows the pending actions, and the results of actions, each with its next step.

import type { JSX } from "preact";
import { keyOfAction } from "../model/action-scope.ts";
import { type Report, state, update, useSharedState } from "../state.ts";
import { LockLink } from "./values.tsx";

const tones = { pending: "accent", done: "good", surprise: "warn", failed: "bad" };

const dismiss = (report: Report): void => update({ reports: state.reports.filter((other) => other !== report) });

/** While its dialog is open, a pending action or a failure is shown there. */
export function Reports(): JSX.Element {
  const { reports, action } = useSharedState();
  return (
    <div role="status">
      {reports
        .filter((report) => report.action !== action)
        .map((report) => (
          <div key={keyOfAction(report.action)} class={`notice report ${tones[report.type]}`}>
            <p>
              {report.text}
              {"locks" in report &&
                report.locks?.map((lock) => (
                  <span key={lock}>
                    {" "}
                    Open <LockLink name={lock} />.
                  </span>
                ))}
            </p>
            {report.type !== "pending" && (
              <button type="button" onClick={() => dismiss(report)}>
                Dismiss
              </button>
            )}
          </div>
        ))}
    </div>
  );
}
