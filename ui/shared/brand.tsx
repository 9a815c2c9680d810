// The name, logo and accent colour of this host.
import { type Answer, request } from './api';
import { Icon } from './icons';
import { redraw } from './redraw';

let branding: Answer<'domain_branding_show'> = {};

export async function readBranding(): Promise<void> {
  branding = await request('GET', '/branding');

  const { accent_light: light, accent_dark: dark } = branding;
  document.documentElement.style.setProperty('--accent', light ? `light-dark(${light}, ${dark})` : '');
  redraw();
}

export const brandName = (): string => branding.name ?? 'Angarium';

export const Brand = () => (
  <a class="brand" href="/">
    {branding.logo ? <img src={branding.logo} alt="" /> : <Icon name="angarium" size={22} />}
    <span class="truncate">{brandName()}</span>
  </a>
);
