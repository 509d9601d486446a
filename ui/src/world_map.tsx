// Loads the world map on first use. It is a separate chunk, because most series have no location.

import { ErrorMessage, Placeholder } from './components';
import { useRequest } from './query';
import type { WorldProps } from './world';

export function WorldMap(props: WorldProps) {
  const { data, error } = useRequest('world', () => import('./world'));
  if (data) return <data.World {...props} />;
  return error ? <ErrorMessage error={error} /> : <Placeholder height={320} />;
}
