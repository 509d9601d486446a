// The problems of the cluster, with advice. Problems that have the same advice share it.

import { nodeNow } from '../../clock';
import { stateOfProblem } from '../../cluster';
import { StatusIcon } from '../../components';
import type { Problem } from '../../openapi';
import { lengthText, timeText, useTimeRange } from '../../time';

function byAdvice(problems: Problem[]): [string, [Problem, ...Problem[]]][] {
  const groups = new Map<string, [Problem, ...Problem[]]>();
  for (const problem of problems) {
    const key = `${problem.kind} ${problem.severity} ${problem.advice} ${problem.command}`;
    groups.set(key, [...(groups.get(key) ?? []), problem] as [Problem, ...Problem[]]);
  }
  return [...groups];
}

function Finding({ problem: { summary, sinceMs, detail } }: { problem: Problem }) {
  const { zone } = useTimeRange();
  return (
    <p class="finding">
      <b>{summary}</b> {detail}{' '}
      {sinceMs !== null && (
        <span class="faint">
          Since {timeText(sinceMs, zone)} ({lengthText(nodeNow() - sinceMs)}).
        </span>
      )}
    </p>
  );
}

export function WhatToDo({ problems }: { problems: Problem[] }) {
  if (problems.length === 0) return null;
  return (
    <section class="issues" aria-label="What to do">
      <h2>What to do</h2>
      <ul>
        {byAdvice(problems).map(([key, alike]) => (
          <li key={key}>
            <StatusIcon state={stateOfProblem(alike[0])} />
            <div>
              {alike.map((problem, at) => (
                <Finding key={at} problem={problem} />
              ))}
              {alike[0].advice && (
                <p>
                  {alike[0].advice} {alike[0].command && <code>{alike[0].command}</code>}
                </p>
              )}
            </div>
          </li>
        ))}
      </ul>
    </section>
  );
}
