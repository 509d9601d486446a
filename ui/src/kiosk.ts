// The kiosk mode for a screen on a wall, with Grafana's parameters `kiosk` and `theme`.

import { useLayoutEffect } from 'preact/hooks';
import { overrideTheme } from './colours';
import { Store } from './store';
import { setParams, useUrlState } from './url_state';

/** The number of open popups. Escape closes them before it ends the kiosk mode. */
export const openPopups = new Store(0);

export const isKiosk = (params: URLSearchParams) => !['0', 'false', null].includes(params.get('kiosk'));

/** Applies the theme of the URL, and lets Escape end the kiosk mode. Returns whether the kiosk mode is on. */
export function useKiosk(): boolean {
  const { params } = useUrlState();
  const [isOn, theme] = [isKiosk(params), params.get('theme')];
  useLayoutEffect(() => overrideTheme(theme), [theme]);
  useLayoutEffect(() => {
    if (!isOn) return;
    const leave = ({ key, defaultPrevented, target }: KeyboardEvent) => {
      if (key !== 'Escape' || defaultPrevented || openPopups.get() > 0) return;
      // If Escape was pressed in a dialog, the browser closes the dialog, and the kiosk mode stays on.
      if (!(target instanceof Element && target.closest('dialog'))) setParams({ kiosk: undefined });
    };
    addEventListener('keydown', leave);
    return () => removeEventListener('keydown', leave);
  }, [isOn]);
  return isOn;
}
