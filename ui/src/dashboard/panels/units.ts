// Grafana's units, with its scaling, rounding and spelling.

import { nodeNow } from '../../clock';
import { byPowers, bySizes, magnitude, rounded, type Size } from '../../scaling';
import { dayText, pad } from '../../time_text';
import { wallMs, type Zone } from '../../zone';
import { dateText, fromNow, INVALID, ISO, isInvalid } from './dates';

/** A formatted value in parts, so that a stat panel can show the suffix in a smaller font. */
export interface Formatted {
  prefix?: string;
  text: string;
  suffix?: string;
}

type Format = (value: number, decimals: number | undefined, zone: Zone) => Formatted;

export const joined = ({ prefix = '', text, suffix = '' }: Formatted) => prefix + text + suffix;

/** The text of a label, without zeros at the end of its decimals. */
export const trimmed = (shown: Formatted) =>
  joined({ ...shown, text: shown.text.replace(/(\.\d*[1-9])0+$|\.0+$/, '$1') });

/**
 * Formats a number. If `decimals` is undefined, whole numbers get no decimals, and other numbers get about
 * three significant digits.
 */
function fixed(value: number, decimals: number | undefined): string {
  // A rounding error, as in the mean of a constant, must not turn 100 into 100.0.
  const size = Number(Math.abs(value).toPrecision(12));
  const power = magnitude(size);
  const automatic = Number.isInteger(value) ? 0 : 1 - power + (size / 10 ** (power - 1) > 2.25 ? 1 : 0);
  const digits = bounded(decimals) ?? Math.min(100, Math.max(0, automatic));
  const text = String(rounded(value, digits));
  const [whole, fraction = ''] = text.split('.');
  return digits === 0 || /e|I/.test(text) ? text : `${whole}.${fraction.padEnd(digits, '0')}`;
}

function suffixed(suffix: string, factor = 1): Format {
  return (value, decimals) => ({ text: fixed(value * factor, decimals), suffix });
}

/** `first` is the index of the suffix that unscaled values have. */
function scaled(base: number, suffixes: string[], first = 0): Format {
  return (value, decimals) => {
    const [amount, suffix] = byPowers(value, base, suffixes, first);
    return { text: fixed(amount, decimals), suffix };
  };
}

const SI = ['f', 'p', 'n', 'µ', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E', 'Z', 'Y'];
const IEC = ['', 'Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei', 'Zi', 'Yi'];
const COUNTS = ['', 'K', 'M', 'B', 'T'];

function prefixed(base: number, prefixes: string[], unit: string, prefix: string): Format {
  const suffixes = prefixes.map((each) => ` ${each}${unit}`);
  return scaled(base, suffixes, prefixes.indexOf(prefix));
}

const si = (unit: string, prefix = '') => prefixed(1_000, SI, unit, prefix);
const iec = (unit: string, prefix = '') => prefixed(1_024, IEC, unit, prefix);

function counted(unit: string): Format {
  const suffixes = COUNTS.map((count) => `${count} ${unit}`);
  return scaled(1_000, suffixes);
}

function currency(symbol: string, isAfter = false): Format {
  return (value, decimals) => {
    const [amount, suffix] = byPowers(Math.abs(value), 1_000, COUNTS);
    const text = fixed(amount, decimals);
    const sign = value < 0 ? '-' : '';
    return isAfter
      ? { prefix: sign, text, suffix: suffix + symbol }
      : { prefix: sign + symbol, text, suffix };
  };
}

/** Returns a format that writes the whole amount, without scaling, in the browser's language. */
function financial(symbol: string, isAfter: boolean): Format {
  return (value, decimals) => {
    const digits = {
      minimumFractionDigits: bounded(decimals) ?? 0,
      maximumFractionDigits: bounded(decimals) ?? 1,
    };
    return { [isAfter ? 'suffix' : 'prefix']: symbol, text: value.toLocaleString(undefined, digits) };
  };
}

/**
 * Returns a format for durations. `units` lists the units as `name=size`, or as `name=size@from` if the unit
 * is used from a value other than its size. Names of three letters or more get a plural, except the name that
 * is passed as `singular`.
 */
function timed(units: string, singular = ''): Format {
  const sizes = units.split(' ').map((unit): Size => {
    const [name = '', size, from = size] = unit.split(/[=@]/);
    return [name, Number(size), Number(from)];
  });
  return (value, decimals) => {
    const [amount, unit] = bySizes(value, sizes);
    const plural = unit.length > 2 && unit !== singular && Math.abs(amount) > 1 ? 's' : '';
    return { text: fixed(amount, decimals), suffix: ` ${unit}${plural}` };
  };
}

const inSeconds = timed(
  'ns=1e-9 µs=1e-6 ms=1e-3 s=1 min=60 hour=3600 day=86400 week=604800 year=31556900@31536e3',
);
const seconds: Format = (value, decimals, zone) => inSeconds(value, value === 0 ? 0 : decimals, zone);

const LENGTHS_MS = Object.entries({
  year: 31_536e6,
  month: 2_592e6,
  week: 604_800e3,
  day: 86_400e3,
  hour: 3_600e3,
  minute: 60e3,
  second: 1e3,
  millisecond: 1,
});

/**
 * Returns a format that writes durations such as `2 days, 3 hours`. Each requested decimal adds one smaller
 * unit.
 */
function duration(unitMs: number, unit: string): Format {
  return (value, decimals = 0) => {
    let left = Math.abs(value) * unitMs;
    const parts: string[] = [];
    for (const [name, ms] of LENGTHS_MS) {
      const count = Math.floor(left / ms);
      if ((count === 0 && parts.length === 0) || parts.length > decimals) continue;
      parts.push(`${count} ${name}${count === 1 ? '' : 's'}`);
      left %= ms;
    }
    return parts.length === 0
      ? { text: '0', suffix: ` ${unit}` }
      : { text: parts.join(', '), suffix: ago(value) };
  };
}

const ago = (value: number) => (value < 0 ? ' ago' : '');
const hms = (s: number) => [s / 3_600, (s / 60) % 60, s % 60].map((part) => pad(Math.floor(part))).join(':');

/**
 * Returns a format that writes durations such as `1h:02m:03s:004ms`. Each requested decimal adds one smaller
 * unit.
 */
function clock(unitMs: number): Format {
  return (value, decimals = 3) => {
    const ms = Math.abs(value) * unitMs;
    const [h, m, s] = hms(ms / 1e3).split(':');
    const first = [3_600e3, 60e3, 1e3, 0].findIndex((size) => ms >= size);
    const parts = [`${Number(h)}h`, `${m}m`, `${s}s`, `${pad(Math.floor(ms % 1e3), 3)}ms`];
    return {
      prefix: value < 0 ? '-' : '',
      text: parts.slice(first, first + 1 + Math.max(0, decimals)).join(':'),
    };
  };
}

const isToday = (ms: number, zone: Zone) => dayText(ms, zone) === dayText(nodeNow(), zone);

function dated(pattern: string, today = pattern): Format {
  return (ms, _, zone) => ({
    text: dateText(ms, today !== pattern && isToday(ms, zone) ? today : pattern, zone),
  });
}

/** Returns a format that writes dates with the order and the separators of the browser's language. */
function localDate(hasDateToday: boolean): Format {
  const time = { hour: '2-digit', minute: '2-digit', second: '2-digit', timeZone: 'UTC' } as const;
  const whole = new Intl.DateTimeFormat([], { year: 'numeric', month: '2-digit', day: '2-digit', ...time });
  const today = hasDateToday ? whole : new Intl.DateTimeFormat([], time);
  return (ms, _, zone) => {
    const wall = wallMs(ms, zone);
    return { text: isInvalid(wall) ? INVALID : (isToday(ms, zone) ? today : whole).format(wall) };
  };
}

function hex(prefix: string): Format {
  return (value, decimals) => ({
    text: Number(fixed(value, decimals)).toString(16).toUpperCase().replace(/^-?/, `$&${prefix}`),
  });
}

function either(yes: string, no: string): Format {
  return (value) => ({ text: value ? yes : no });
}

const bounded = (decimals: number | undefined) =>
  decimals === undefined ? undefined : Math.min(20, Math.max(0, Math.trunc(decimals)));

const US = 'MM/DD/YYYY h:mm:ss a';

const FORMATS = new Map<string, Format>(
  Object.entries<Format>({
    none: suffixed(''),
    string: (value) => ({ text: String(value) }),
    short: scaled(1_000, ['', ' K', ' Mil', ' Bil', ' Tri', ' Quadr', ' Quint', ' Sext', ' Sept']),
    sishort: si(''),
    percent: suffixed('%'),
    percentunit: suffixed('%', 100),
    hex: hex(''),
    hex0x: hex('0x'),
    sci: (value, decimals) => ({ text: value.toExponential(bounded(decimals)) }),
    locale: (value, decimals) => ({
      text: value.toLocaleString(undefined, { maximumFractionDigits: bounded(decimals) }),
    }),
    bool: either('True', 'False'),
    bool_yes_no: either('Yes', 'No'),
    bool_on_off: either('On', 'Off'),
    ns: timed('ns=1 µs=1e3 ms=1e6 s=1e9 min=6e10 hour=36e11 day=864e11'),
    µs: timed('µs=1 ms=1e3 s=1e6'),
    ms: timed('ms=1 s=1e3 min=6e4 hour=36e5 day=864e5 year=31536e6'),
    s: seconds,
    m: timed('min=1 hour=60 day=1440 week=10080 year=525948@604800', 'min'),
    h: timed('hour=1 day=24 week=168 year=8760', 'hour'),
    d: timed('day=1 week=7 year=365'),
    timeticks: (value, decimals, zone) => seconds(value / 100, decimals, zone),
    dtdurationms: duration(1, 'milliseconds'),
    dtdurations: duration(1e3, 'seconds'),
    dthms: (value) => ({ text: hms(Math.abs(value)), suffix: ago(value) }),
    dtdhms: (value) => ({
      text: `${Math.floor(Math.abs(value) / 86_400)} d ${hms(Math.abs(value) % 86_400)}`.replace(/^0 d /, ''),
      suffix: ago(value),
    }),
    clockms: clock(1),
    clocks: clock(1e3),
    dateTimeAsIso: dated(ISO),
    dateTimeAsIsoNoDateIfToday: dated(ISO, 'HH:mm:ss'),
    dateTimeAsUS: dated(US),
    dateTimeAsUSNoDateIfToday: dated(US, 'h:mm:ss a'),
    dateTimeAsLocal: localDate(true),
    dateTimeAsLocalNoDateIfToday: localDate(false),
    dateTimeAsSystem: dated(ISO),
    dateTimeFromNow: (ms) => ({ text: fromNow(ms, nodeNow()) }),
    pressurepsi: scaled(1_000, ['psi', 'ksi', 'Mpsi']),
  }),
);

/** Adds units that are written as `id=symbol` or `id=prefix|symbol`. */
function define(units: string, format: (symbol: string, prefix?: string) => Format): string[] {
  return units.split(/\s+/).map((unit) => {
    const [id = '', spelling = ''] = unit.split('=');
    const [symbol = '', prefix] = spelling.split('|').reverse();
    FORMATS.set(id, format(symbol, prefix));
    return id;
  });
}

const BINARY = define(
  `bytes=B kbytes=Ki|B mbytes=Mi|B gbytes=Gi|B tbytes=Ti|B pbytes=Pi|B bits=b binBps=B/s binbps=b/s KiBs=Ki|B/s
  Kibits=Ki|b/s MiBs=Mi|B/s Mibits=Mi|b/s GiBs=Gi|B/s Gibits=Gi|b/s TiBs=Ti|B/s Tibits=Ti|b/s PiBs=Pi|B/s Pibits=Pi|b/s`,
  iec,
);
define(
  `decbytes=B deckbytes=k|B decmbytes=M|B decgbytes=G|B dectbytes=T|B decpbytes=P|B decbits=b pps=p/s Bps=B/s bps=b/s
  KBs=k|B/s Kbits=k|b/s MBs=M|B/s Mbits=M|b/s GBs=G|B/s Gbits=G|b/s TBs=T|B/s Tbits=T|b/s PBs=P|B/s Pbits=P|b/s
  flops=FLOPS mflops=M|FLOPS gflops=G|FLOPS tflops=T|FLOPS pflops=P|FLOPS eflops=E|FLOPS zflops=Z|FLOPS yflops=Y|FLOPS
  watt=W kwatt=k|W megwatt=M|W gwatt=G|W mwatt=m|W voltamp=VA kvoltamp=k|VA voltampreact=VAr kvoltampreact=k|VAr watth=Wh
  watthperkg=Wh/kg kwatth=k|Wh mwatth=M|Wh kwattm=k|W-Min amph=Ah kamph=k|Ah mamph=m|Ah joule=J ev=eV amp=A kamp=k|A
  mamp=m|A volt=V kvolt=k|V mvolt=m|V mohm=m|Ω ohm=Ω kohm=k|Ω Mohm=M|Ω farad=F µfarad=µ|F nfarad=n|F pfarad=p|F
  ffarad=f|F henry=H mhenry=m|H µhenry=µ|H lumens=Lm forceNm=Nm forcekNm=k|Nm forceN=N forcekN=k|N Hs=H/s KHs=k|H/s
  MHs=M|H/s GHs=G|H/s THs=T|H/s PHs=P|H/s EHs=E|H/s massmg=m|g massg=g masskg=k|g lengthmm=m|m lengthm=m lengthkm=k|m
  pressurembar=m|bar pressurebar=bar pressurekbar=k|bar pressurepa=Pa hertz=Hz rothz=Hz rotkhz=k|Hz rotmhz=M|Hz
  rotghz=G|Hz mlitre=m|L litre=L radbq=Bq radci=Ci radgy=Gy radrad=rad radsv=Sv radmsv=m|Sv radusv=µ|Sv radrem=rem
  radexpckg=C/kg radr=R radsvh=Sv/h radmsvh=m|Sv/h radusvh=µ|Sv/h candela=cd Wm2=W/m²`,
  si,
);
define(
  `cps=c/s ops=ops/s reqps=req/s rps=rd/s wps=wr/s iops=io/s eps=evt/s mps=msg/s recps=rec/s rowsps=rows/s cpm=c/m
  opm=ops/m reqpm=req/m rpm=rd/m wpm=wr/m epm=evts/m mpm=msgs/m recpm=rec/m rowspm=rows/m`,
  counted,
);
define(
  `celsius=°C fahrenheit=°F farenheit=°F kelvin=K humidity=%H pixel=px degree=° radian=rad rotrpm=rpm rotrads=rad/s
  rotdegs=°/s accMS2=m/sec² accFS2=f/sec² accG=g areaM2=m² areaF2=ft² areaMI2=mi² acres=ac hectares=ha conppb=ppb
  conngm3=ng/m³ conμgm3=μg/m³ conmgm3=mg/m³ congm3=g/m³ conmgdL=mg/dL conmmolL=mmol/L flowgpm=gpm flowcms=cms
  flowcfs=cfs flowcfm=cfm litreh=L/h flowlpm=L/min flowmlpm=mL/min masslb=lb masst=t lengthin=in lengthft=ft lengthmi=mi
  pressurehpa=hPa pressurekpa=kPa pressurehg="Hg velocityms=m/s velocitykmh=km/h velocitymph=mph velocityknot=kn m3=m³
  Nm3=Nm³ dm3=dm³ gallons=gal lengthcm=cm dBm=dbm conngNm3=ng/Nm³ conμgNm3=μg/Nm³ conmgNm3=mg/Nm³ congNm3=g/Nm³`,
  (symbol) => suffixed(` ${symbol}`),
);
const currencies = (codes: string) => codes.replace(/\w+=/g, 'currency$&');
define(
  currencies(
    'USD=$ GBP=£ EUR=€ JPY=¥ RUB=₽ UAH=₴ BRL=R$ CZK=czk BTC=฿ ZAR=R INR=₹ KRW=₩ IDR=Rp MYR=RM ILS=₪ PYG=₲',
  ),
  (symbol) => currency(symbol),
);
define(currencies('DKK=kr ISK=kr NOK=kr SEK=kr VND=đ TRY=₺'), (symbol) => currency(symbol, true));

/** A unit such as `si:mF` or `suffix:apples`. */
function custom(unit: string): Format {
  const [, kind, rest = ''] = /^(\w+):(.*)$/s.exec(unit) ?? [];
  switch (kind) {
    case 'prefix':
      return (value, decimals) => ({ prefix: rest, text: fixed(value, decimals) });
    case 'suffix':
      return suffixed(rest && ` ${rest}`);
    case 'time':
      return dated(rest.trim());
    case 'count':
      return counted(rest);
    case 'si': {
      const prefix = rest.charAt(0).replace('μ', 'µ');
      return SI.includes(prefix) ? si(rest.slice(1), prefix) : si(rest);
    }
    case 'currency': {
      const [first, symbol, place] = rest.split(':');
      if (first !== 'financial' || symbol === undefined) return currency(rest);
      return symbol ? financial(symbol, place === 'suffix') : suffixed('');
    }
    case 'bool': {
      const [yes = '', no = '-'] = rest.split(/\/(.*)/s);
      return either(yes, no);
    }
    default:
      return /^currency.{3,4}$/.test(unit) ? currency(unit.slice(8)) : suffixed(` ${unit}`);
  }
}

export function format(value: number, unit: string, decimals: number | undefined, zone: Zone): Formatted {
  if (!Number.isFinite(value)) return { text: String(value).replace('Infinity', '∞') };
  return (FORMATS.get(unit || 'none') ?? custom(unit))(value, decimals, zone);
}

/** Whether round values of the unit are powers of two. */
export const isBinary = (unit: string) => BINARY.includes(unit);

export const isDate = (unit: string) => /^(dateTime|time:)/.test(unit);

export const isBoolean = (unit: string) => /^bool($|[_:])/.test(unit);
