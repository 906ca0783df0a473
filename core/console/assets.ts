/** The files of the console's page. They are imported as text, so that a packed or compiled kv has them too. */

import uplotScript from "uplot-script" with { type: "text" };
import uplotStyle from "uplot-style" with { type: "text" };
import index from "./page/index.html" with { type: "text" };
import icon from "./page/icon.svg" with { type: "text" };
import style from "./page/style.css" with { type: "text" };
import overviewStyle from "./page/overview.css" with { type: "text" };
import keysStyle from "./page/keys.css" with { type: "text" };
import diagnosisStyle from "./page/diagnosis.css" with { type: "text" };
import archiveStyle from "./page/archive.css" with { type: "text" };
import archive from "./page/archive.js" with { type: "text" };
import bytes from "./page/bytes.js" with { type: "text" };
import chart from "./page/chart.js" with { type: "text" };
import charts from "./page/charts.js" with { type: "text" };
import diagnosis from "./page/diagnosis.js" with { type: "text" };
import dom from "./page/dom.js" with { type: "text" };
import download from "./page/download.js" with { type: "text" };
import format from "./page/format.js" with { type: "text" };
import indexes from "./page/indexes.js" with { type: "text" };
import key from "./page/key.js" with { type: "text" };
import keyList from "./page/key_list.js" with { type: "text" };
import largeKeys from "./page/large_keys.js" with { type: "text" };
import location from "./page/location.js" with { type: "text" };
import main from "./page/main.js" with { type: "text" };
import overview from "./page/overview.js" with { type: "text" };
import periods from "./page/periods.js" with { type: "text" };
import poll from "./page/poll.js" with { type: "text" };
import ring from "./page/ring.js" with { type: "text" };
import servers from "./page/servers.js" with { type: "text" };
import shards from "./page/shards.js" with { type: "text" };
import table from "./page/table.js" with { type: "text" };
import timeline from "./page/timeline.js" with { type: "text" };
import value from "./page/value.js" with { type: "text" };
import type { HttpReply } from "./http.ts";

const SCRIPTS = {
  archive,
  bytes,
  chart,
  charts,
  diagnosis,
  dom,
  download,
  format,
  indexes,
  key,
  key_list: keyList,
  large_keys: largeKeys,
  location,
  main,
  overview,
  periods,
  poll,
  ring,
  servers,
  shards,
  table,
  timeline,
  value,
  uplot: uplotScript,
};

const fileOf = (type: string, body: string): HttpReply => (
  { status: 200, body, headers: { "content-type": `${type}; charset=utf-8` } }
);

/** The HTTP replies for the page's static files, by URL path. */
export const ASSETS: ReadonlyMap<string, HttpReply> = new Map([
  ["/", fileOf("text/html", index)],
  ["/console/icon.svg", fileOf("image/svg+xml", icon)],
  [
    "/console/style.css",
    fileOf(
      "text/css",
      [uplotStyle, style, overviewStyle, keysStyle, diagnosisStyle, archiveStyle].join("\n"),
    ),
  ],
  ...Object.entries(SCRIPTS).map(([name, text]) =>
    [`/console/${name}.js`, fileOf("text/javascript", text)] as const
  ),
]);
