// The libraries that pages load with script elements.
declare const uPlot: typeof import("uplot");
