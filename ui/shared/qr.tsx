// QR codes.

/** `path` has the dark modules in a square of `size`, with its white margin. */
export interface Modules {
  size: number;
  path: string;
}

export const QrCode = ({ size, path, label }: Modules & { label: string }) => (
  <svg class="qr" viewBox={`0 0 ${size} ${size}`} role="img" aria-label={label}>
    <path d={path} />
  </svg>
);
