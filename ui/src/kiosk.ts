// The kiosk mode for a screen on a wall, with Grafana's parameters `kiosk` and `theme`.

import { useLayoutEffect } from 'preact/hooks';
import { overrideTheme } from './colours';
import { setParams, useUrlState } from './url_state';

export const isKiosk = (params: URLSearchParams) => !['0', 'false', null].includes(params.get('kiosk'));

/** Applies the theme of the URL, and lets Escape end the kiosk mode. Returns whether that is on. */
export function useKiosk(): boolean {
  const { params } = useUrlState();
  const [isOn, theme] = [isKiosk(params), params.get('theme')];
  useLayoutEffect(() => overrideTheme(theme), [theme]);
  useLayoutEffect(() => {
    if (!isOn) return;
    const leave = ({ key, defaultPrevented }: KeyboardEvent) => {
      if (key === 'Escape' && !defaultPrevented && !document.querySelector('dialog, .dash-popup > div'))
        setParams({ kiosk: undefined });
    };
    addEventListener('keydown', leave);
    return () => removeEventListener('keydown', leave);
  }, [isOn]);
  return isOn;
}
