<svg xmlns="http://www.w3.org/2000/svg" class="cluster" viewBox="-20 -56 {{ replay.width + 40 }} {{ replay.height + 76 }}" width="{{ replay.width + 40 }}" height="{{ replay.height + 76 }}" role="img">
<title>{{ title }}, {{ replay.initial_date }}, {{ replay.initial_time }}: {{ replay.phase.initial[2] }}</title>
<style>{{ colors }}{{ replay_style }} text { font-family: system-ui, sans-serif; }</style>
<rect x="-20" y="-56" width="100%" height="100%" style="fill: var(--page)"/>
<text x="0" y="-20" style="font-size: 22px; font-weight: 600; fill: var(--ink)">{{ replay.initial_time }}</text>
<text x="126" y="-20" style="font-size: 14px">{{ replay.initial_date }} · {{ replay.phase.initial[2] }} · simulated</text>
{% include "cluster.xml" %}
</svg>
