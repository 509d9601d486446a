// What the tabs of the Admin view share.

import type { ComponentChild } from 'preact';
import { Empty, ErrorMessage, Placeholder } from '../../components';
import { useApi } from '../../status/load';
import { currentZone, timeText } from '../../time';

export function Loaded<T>({
  path,
  render,
}: {
  path: string;
  render: (data: T, nowMs: number) => ComponentChild;
}) {
  const { data, error } = useApi<T>(path);
  // The node's message explains which role is missing. A missing role is not a failure, so it isn't styled as
  // an error.
  if (error?.status === 403 && error.needsLogin)
    return (
      <Empty>
        <p class="sentence">{error.message}</p>
      </Empty>
    );
  if (error) return <ErrorMessage error={error} />;
  return data ? render(data.data, data.nowMs) : <Placeholder height={120} />;
}

/** The commands that change what a section shows. */
export function Commands({ commands }: { commands: [string, string][] }) {
  return (
    <dl class="particulars commands">
      {commands.flatMap(([purpose, command]) => [
        <dt key={purpose}>{purpose}</dt>,
        <dd key={command}>
          <code>{command}</code>
        </dd>,
      ])}
    </dl>
  );
}

export function Time({ time }: { time: string }) {
  return <>{timeText(Date.parse(time), currentZone())}</>;
}
