// The default theme. If an address leads into a hidden tab, this selects the tab.

import { inBrowser, type Theme } from "vitepress";
import DefaultTheme from "vitepress/theme";
import "./style.css";

function revealAnchor(): void {
  const heading = document.getElementById(decodeURIComponent(location.hash.slice(1)));
  const tab = heading?.closest(".tab-group > section")?.previousElementSibling?.querySelector("input");
  if (!tab || tab.checked) return;
  tab.checked = true;
  heading?.scrollIntoView();
}

export default {
  extends: DefaultTheme,
  enhanceApp: ({ router }) => {
    if (!inBrowser) return;
    addEventListener("hashchange", revealAnchor);
    // In the next frame the router scrolls, and takes a hidden heading for the top of the page.
    router.onAfterRouteChange = () => void requestAnimationFrame(() => requestAnimationFrame(revealAnchor));
  },
} satisfies Theme;
