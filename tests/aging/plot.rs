//! Plots each column of the daily table as a bar chart, in one SVG image.

use crate::report::format_number;

const CHARTS_PER_ROW: usize = 3;
/// The space for one chart with its labels.
const CELL_WIDTH: usize = 380;
const CELL_HEIGHT: usize = 180;
/// The space for one chart's bars.
const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 110.0;

/// Renders a chart for each title and its daily values.
pub(crate) fn render(charts: &[(&str, Vec<Option<f64>>)]) -> String {
    let width = CHARTS_PER_ROW * CELL_WIDTH;
    let height = charts.len().div_ceil(CHARTS_PER_ROW) * CELL_HEIGHT;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' font-family='sans-serif' \
         font-size='12'>\n<rect width='{width}' height='{height}' fill='white'/>\n"
    );
    for (index, (title, values)) in charts.iter().enumerate() {
        let x = index % CHARTS_PER_ROW * CELL_WIDTH + 60;
        let y = index / CHARTS_PER_ROW * CELL_HEIGHT + 40;
        svg += &format!(
            "<g transform='translate({x} {y})'>{}</g>\n",
            render_chart(title, values)
        );
    }
    svg + "</svg>\n"
}

fn render_chart(title: &str, values: &[Option<f64>]) -> String {
    let top = values.iter().flatten().copied().reduce(f64::max);
    let step = WIDTH / values.len() as f64;
    let mut svg = format!(
        "<text y='-14' font-weight='bold'>{title}</text><path d='M0 0H{WIDTH}M0 {HEIGHT}H{WIDTH}' stroke='#ccc'/>\
         <g text-anchor='end'><text x='-6' y='4'>{}</text><text x='-6' y='{HEIGHT}'>0</text>\
         <text x='-6' y='{HEIGHT}' dy='16'>day</text></g>",
        format_number(top)
    );
    for (day, value) in (1_usize..).zip(values) {
        let x = (day as f64 - 0.5) * step;
        if let Some((value, top)) = value.zip(top).filter(|(_, top)| *top > 0.0) {
            let (height, width) = (value / top * HEIGHT, step * 0.8);
            svg += &format!(
                "<path d='M{x:.1} {HEIGHT}v-{height:.1}' stroke='#3b6ea5' stroke-width='{width:.1}'/>"
            );
        }
        if day.is_multiple_of(values.len().div_ceil(9)) {
            svg += &format!("<text x='{x:.1}' y='{HEIGHT}' dy='16' text-anchor='middle'>{day}</text>");
        }
    }
    svg
}
