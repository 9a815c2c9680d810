// Icons drawn for this project: SVG paths by name, on a 16 px grid with 1.5 px strokes.

const LINES = {
  angarium: 'M1.5 11.5h13M4 11.5V7.2M8 11.5V4M12 11.5V7.2M2.9 7.2h2.2M6.9 4h2.2M10.9 7.2h2.2',
  today: 'M3 3.5h10v9.5H3zM3 6.5h10M6 2v3M10 2v3',
  find: 'M7 12A5 5 0 1 0 7 2a5 5 0 0 0 0 10zM10.6 10.6 14 14',
  queue: 'M2.5 4h11M2.5 8h11M2.5 12h6',
  people:
    'M6 8a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5zM1.8 13.2c.4-2.2 2-3.4 4.2-3.4s3.8 1.2 4.2 3.4M10.5 3.2a2.4 2.4 0 0 1 0 4.6M12 10.1c1.3.5 2 1.5 2.3 3.1',
  domain: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM2 8h12M8 2c2 2 2.6 4 2.6 6S10 12 8 14C6 12 5.4 10 5.4 8S6 4 8 2z',
  tenant: 'M2.5 13.5V5l5.5-2.5L13.5 5v8.5M2 13.5h12M6 13.5v-3h4v3M5.5 7.5h.01M8 7.5h.01M10.5 7.5h.01',
  tree: 'M3 2.5v8.5h3.5M3 6h3.5M8.5 4.5h5v3h-5zM8.5 9.5h5v3h-5z',
  store:
    'M2.5 4.2C2.5 3 5 2.2 8 2.2s5.5.8 5.5 2-2.5 2-5.5 2-5.5-.8-5.5-2zM2.5 4.2v7.6c0 1.2 2.5 2 5.5 2s5.5-.8 5.5-2V4.2M2.5 8c0 1.2 2.5 2 5.5 2s5.5-.8 5.5-2',
  hook: 'M5 6.5a3 3 0 1 1 4.6 2.5L8 11.5M5.5 8.5l-2 3.2M11 9.6a2.4 2.4 0 1 1-1.8 3.9H4',
  audit: 'M4 2h8v12H4zM6.5 5h3M6.5 8h3M6.5 11h1.5',
  calendar: 'M2.5 3.5h11v10h-11zM5.5 2v3M10.5 2v3M5.5 8h.01M8 8h.01M10.5 8h.01M5.5 10.8h.01M8 10.8h.01',
  card: 'M2 3.5h12v9H2zM5.8 8a1.3 1.3 0 1 0 0-2.6 1.3 1.3 0 0 0 0 2.6zM4 10.4h3.6M9.8 6.5H12M9.8 9H12',
  tasks: 'M2.5 2.5h11v11h-11zM5.3 8.2l2 2 3.5-4.2',
  phone: 'M4.5 2h7v12h-7zM7.5 11.7h1',
  back: 'M10 4 6 8l4 4',
  funnel: 'M2.5 3h11L9.5 8.5V13l-3-1.5v-3z',
  forward: 'M9.5 3.5l4 4-4 4M13.5 7.5h-6c-3 0-5 1.5-5 5',
  clock: 'M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 4.8V8l2.2 1.5',
  open: 'M6 4l4 4-4 4',
  done: 'M3 8.5 6.5 12 13 4.5',
  alert: 'M8 2.3 14.3 13.5H1.7zM8 6.5v3.2M8 11.6h.01',
  close: 'M4 4l8 8M12 4l-8 8',
  copy: 'M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3',
  menu: 'M2.5 4h11M2.5 8h11M2.5 12h11',
  key: 'M5 13.5a2.8 2.8 0 1 0 0-5.6 2.8 2.8 0 0 0 0 5.6zM7 8.7l6-6M11 4.7l2 2',
  lock: 'M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  shield: 'M8 2 3 3.8V8c0 3 2 5 5 6 3-1 5-3 5-6V3.8zM6 8l1.5 1.5L10 6.5',
  code: 'M5 4.5 1.8 8 5 11.5M11 4.5 14.2 8 11 11.5M9 3.5l-2 9',
  inbox: 'M2 9.5 4 3.5h8l2 6v3.5H2zM2 9.5h3.5l1 1.5h3l1-1.5H14',
  drafts: 'M10.5 2.8 13.2 5.5 6 12.7l-3.2.5.5-3.2z',
  sent: 'M14 2 7 9M14 2l-4.2 12L7 9 2 6.2z',
  archive: 'M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3',
  junk: 'M5.2 2h5.6L14 5.2v5.6L10.8 14H5.2L2 10.8V5.2zM8 5v3.5M8 11h.01',
  trash: 'M2.5 4.5h11M6 4.5V2.5h4v2M4 4.5l.7 9h6.6l.7-9',
  folder: 'M2 4h4l1.5 1.5H14V13H2z',
  reply: 'M6.5 3.5 2.5 7.5l4 4M2.5 7.5h6c3 0 5 1.5 5 5',
  file: 'M11.5 6.5 7 11a1.8 1.8 0 0 1-2.6-2.6l5-5a2.9 2.9 0 0 1 4.1 4.1L8.3 12.7',
  flag: 'M4 14V2.5h8l-2 3 2 3H4',
  more: 'M3 8a.5.5 0 1 0 0-.01M7.5 8a.5.5 0 1 0 0-.01M12 8a.5.5 0 1 0 0-.01',
  write: 'M8 3v10M3 8h10',
  unread: 'M2 3.5h12v9H2zM2.3 4 8 8.7 13.7 4',
  settings:
    'M2 4.5h6.5M11.5 4.5H14M2 11.5h2.5M7.5 11.5H14M10 6a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3zM6 13a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3z',
  move: 'M2 3.5h4L7.5 5H14v8H2zM5.5 9h5M8.8 7.2 10.6 9l-1.8 1.8',
  bold: 'M4.5 3h4a2.4 2.4 0 0 1 0 4.8h-4zM4.5 7.8H9A2.6 2.6 0 0 1 9 13H4.5z',
  italic: 'M7 3h5M4 13h5M9.5 3l-3 10',
  bullets: 'M6 4h8M6 8h8M6 12h8M2.5 4h.1M2.5 8h.1M2.5 12h.1',
  numbers: 'M7 4h7M7 8h7M7 12h7M2.2 3.2l1-.7v4M2 9.8c.8-1 3-.2 1.8 1.5L2 13.5h2.5',
  quote: 'M2.5 3v10M6 4.5h8M6 8h8M6 11.5h5',
  link: 'M6.5 9.5l3-3M7.5 4.3l1-1a3 3 0 0 1 4.2 4.2l-1 1M8.5 11.7l-1 1a3 3 0 0 1-4.2-4.2l1-1',
  eraser: 'M9.5 2.5l4.5 4.5L7.5 13.5H4.5L2 11zM5.5 7l4 4M7.5 13.5H14',
  down: 'M4 6l4 4 4-4',
  download: 'M8 2.5v8M4.5 7 8 10.5 11.5 7M3 13.5h10',
  label: 'M2 2.5h5.5L14 9l-5 5-7-6.5zM5.2 5.5h.01',
  underline: 'M4.5 2.5v4.5a3.5 3.5 0 0 0 7 0V2.5M3.5 13.5h9',
  text: 'M2.5 13 6.5 3l4 10M4 9.5h5M11.5 7.5l1.5 1.5 1.5-1.5',
  table: 'M2.5 3h11v10h-11zM2.5 6.5h11M2.5 9.8h11M7 3v10',
  expand: 'M9.5 2.5h4v4M13.5 2.5 9 7M6.5 13.5h-4v-4M2.5 13.5 7 9',
  sort: 'M5 3v10M2.5 10.5 5 13l2.5-2.5M11 13V3M8.5 5.5 11 3l2.5 2.5',
  upload: 'M8 10.5v-8M4.5 6 8 2.5 11.5 6M3 13.5h10',
  page: 'M4 2h5l3.5 3.5V14H4zM9 2v3.5h3.5',
  newspaper: 'M2.5 3h11v10h-11zM5 5.8h6M5 8.2h6M5 10.6h3.5',
  bell: 'M3 11.5h10L11.8 9.5V6.3a3.8 3.8 0 0 0-7.6 0v3.2zM6.7 13.7h2.6',
  person: 'M8 8a2.7 2.7 0 1 0 0-5.4A2.7 2.7 0 0 0 8 8zM3 13.5c.5-2.3 2.4-3.5 5-3.5s4.5 1.2 5 3.5',
};

export type IconName = keyof typeof LINES;

/** These point along the line, so they turn round in a language that is written from right to left. */
const DIRECTED: IconName[] = ['back', 'open', 'reply', 'forward', 'sent', 'bullets', 'quote'];

/** Without a label the icon is decorative. */
export const Icon = ({ name, size = 16, label }: { name: IconName; size?: number; label?: string }) => (
  <svg
    class={DIRECTED.includes(name) ? 'directed' : undefined}
    width={size}
    height={size}
    viewBox="0 0 16 16"
    fill="none"
    stroke="currentColor"
    stroke-width="1.5"
    stroke-linecap="round"
    stroke-linejoin="round"
    {...(label ? { role: 'img', 'aria-label': label } : { 'aria-hidden': true })}
  >
    <path d={LINES[name]} />
  </svg>
);
