//! The screen of `ottla top`: keys change a [`State`], and a state with a report makes the lines.

use std::io::{self, Write as _};

use crossterm::event::{KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use crossterm::{cursor, execute, queue, style, terminal};

use super::grid::{self, View};
use super::report::Report;

/// Lines above and below the rows.
const FRAME_LINES: usize = 4;
const KEYS: &str = "q quit  tab view  s sort  r reverse  / filter  arrows scroll  space pause";

/// What keys have chosen.
#[derive(Debug, Clone)]
pub(super) struct State {
    view: View,
    /// Column and direction of each view.
    sorts: [(usize, bool); View::ALL.len()],
    filter: String,
    /// Whether keys go to the filter.
    is_typing: bool,
    first_row: usize,
    pub(super) is_paused: bool,
}

impl Default for State {
    fn default() -> Self {
        let sorts = View::ALL.map(|view| (view.first_sort(), false));
        Self { view: View::default(), sorts, filter: String::new(), is_typing: false, first_row: 0, is_paused: false }
    }
}

impl State {
    fn sort(&mut self) -> &mut (usize, bool) {
        &mut self.sorts[self.view as usize]
    }

    fn show(&mut self, view: View) {
        (self.view, self.first_row) = (view, 0);
    }

    /// Applies a key. Returns `false` if it ends the program.
    pub(super) fn press(&mut self, key: KeyEvent) -> bool {
        if key.kind == KeyEventKind::Release {
            return true;
        }
        let is_interrupt = key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
        if is_interrupt || (!self.is_typing && matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)) {
            return false;
        }
        if self.is_typing {
            self.edit_filter(key.code);
            return true;
        }
        let (count, at) = (View::ALL.len(), self.view as usize);
        match key.code {
            KeyCode::Tab | KeyCode::Right => self.show(View::ALL[(at + 1) % count]),
            KeyCode::BackTab | KeyCode::Left => self.show(View::ALL[(at + count - 1) % count]),
            KeyCode::Char(digit @ '1'..='5') => self.show(View::ALL[digit as usize - '1' as usize]),
            KeyCode::Char('s') => {
                let columns = self.view.columns().len();
                let (column, _) = *self.sort();
                *self.sort() = ((column + 1) % columns, false);
            }
            KeyCode::Char('r') => self.sort().1 ^= true,
            KeyCode::Char('/') => self.is_typing = true,
            KeyCode::Char(' ') => self.is_paused ^= true,
            KeyCode::Down => self.first_row += 1,
            KeyCode::Up => self.first_row = self.first_row.saturating_sub(1),
            KeyCode::PageDown => self.first_row += 10,
            KeyCode::PageUp => self.first_row = self.first_row.saturating_sub(10),
            KeyCode::Home => self.first_row = 0,
            _ => {}
        }
        true
    }

    fn edit_filter(&mut self, key: KeyCode) {
        self.first_row = 0;
        match key {
            KeyCode::Char(c) => self.filter.push(c),
            KeyCode::Backspace => drop(self.filter.pop()),
            KeyCode::Enter => self.is_typing = false,
            KeyCode::Esc => {
                self.is_typing = false;
                self.filter.clear();
            }
            _ => {}
        }
    }

    /// The lines of a screen with this size. Names of groups can have control characters, which are left out. `trouble`
    /// says why there is no newer report.
    pub(super) fn lines(&mut self, report: &Report, trouble: Option<&str>, width: usize, height: usize) -> Vec<String> {
        let (column, is_reversed) = *self.sort();
        let table = grid::table(report, self.view, column, is_reversed, &self.filter).render(false);
        let mut rows = table.lines();
        let head = rows.next().unwrap_or_default().to_owned();
        let rows: Vec<&str> = rows.collect();
        let room = height.saturating_sub(FRAME_LINES);
        self.first_row = self.first_row.min(rows.len().saturating_sub(room));
        let mut tabs = self.tabs();
        if self.view == View::Groups && report.groups_may_be_missing {
            tabs += &format!("  {}", super::MISSING_GROUPS);
        }
        if self.view == View::Clients {
            tabs += &format!("  {}", report.clients_unknown.first().map_or("rates of the last minute", String::as_str));
        }
        let mut lines = vec![summary(report, trouble), tabs, head];
        lines.extend(rows.iter().skip(self.first_row).take(room).map(|row| (*row).to_owned()));
        lines.resize(height.saturating_sub(1), String::new());
        lines.push(self.footer());
        lines.into_iter().map(|line| line.chars().filter(|c| !c.is_control()).take(width).collect()).collect()
    }

    fn tabs(&self) -> String {
        let tab = |(at, view): (usize, &View)| match *view == self.view {
            true => format!("[{} {}]", at + 1, view.title()),
            false => format!(" {} {} ", at + 1, view.title()),
        };
        View::ALL.iter().enumerate().map(tab).collect::<Vec<_>>().join(" ")
    }

    fn footer(&self) -> String {
        if self.is_typing {
            return format!("filter: {}_  (enter to apply, esc to clear)", self.filter);
        }
        let (column, is_reversed) = self.sorts[self.view as usize];
        let name = self.view.columns().get(column).copied().unwrap_or_default();
        let direction = if is_reversed { ", reversed" } else { "" };
        let filter = if self.filter.is_empty() { String::new() } else { format!(", matching `{}`", self.filter) };
        let paused = if self.is_paused { "PAUSED  " } else { "" };
        format!("{paused}by {name}{direction}{filter}  |  {KEYS}")
    }
}

fn summary(report: &Report, trouble: Option<&str>) -> String {
    if let Some(trouble) = trouble {
        return format!("stale data: {trouble}");
    }
    if let Some(lost) = &report.lost_majority {
        return lost.message.clone();
    }
    let records: f64 = report.topics.iter().map(|topic| topic.records_per_second).sum();
    let offline = report.partitions.iter().filter(|partition| partition.state == "offline").count();
    format!(
        "nodes {}  topics {}  partitions {}, offline {offline}, under-replicated {}  records/s {records:.0}",
        report.nodes.len(),
        report.topics.len(),
        report.partition_count,
        report.partitions.len() - offline,
    )
}

/// The terminal in raw mode with a screen of its own. Dropping it restores the terminal.
#[derive(Debug)]
pub(super) struct Screen;

impl Screen {
    pub(super) fn open() -> io::Result<Self> {
        terminal::enable_raw_mode()?;
        let screen = Self;
        execute!(io::stdout(), terminal::EnterAlternateScreen, cursor::Hide)?;
        Ok(screen)
    }

    /// Draws a state. Only the head of the table is inverted, so that it also works without colours.
    pub(super) fn draw(&self, state: &mut State, report: &Report, trouble: Option<&str>) -> io::Result<()> {
        let (width, height) = terminal::size()?;
        let lines = state.lines(report, trouble, width.into(), height.into());
        let mut out = io::stdout().lock();
        queue!(out, terminal::BeginSynchronizedUpdate)?;
        for (at, line) in (0..height).zip(&lines) {
            let is_head = at == 2;
            queue!(out, cursor::MoveTo(0, at), terminal::Clear(terminal::ClearType::CurrentLine))?;
            if is_head {
                queue!(out, style::SetAttribute(style::Attribute::Reverse))?;
            }
            write!(out, "{line}")?;
            queue!(out, style::SetAttribute(style::Attribute::Reset))?;
        }
        queue!(out, terminal::EndSynchronizedUpdate)?;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // A terminal that is gone needs no care.
        let _ = execute!(io::stdout(), cursor::Show, terminal::LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::{GroupRow, TopicRow};
    use super::*;

    fn press(state: &mut State, keys: &str) {
        for key in keys.chars() {
            let code = match key {
                '\n' => KeyCode::Enter,
                '\t' => KeyCode::Tab,
                other => KeyCode::Char(other),
            };
            assert!(state.press(code.into()), "{key:?}");
        }
    }

    fn report() -> Report {
        let topic =
            |n: usize| TopicRow { topic: format!("t{n:02}"), records_per_second: n as f64, ..TopicRow::default() };
        let groups = vec![GroupRow { group: "billing".into(), lag: 7, ..GroupRow::default() }];
        Report { topics: (0..30).map(topic).collect(), groups, ..Report::default() }
    }

    #[test]
    fn keys_choose_view_order_and_filter() {
        let (mut state, report) = (State::default(), report());
        let row = |state: &mut State| state.lines(&report, None, 80, 10)[3].split(' ').next().unwrap().to_owned();
        assert_eq!(row(&mut state), "t29");
        press(&mut state, "r");
        assert_eq!(row(&mut state), "t00");
        press(&mut state, "r/t1\n");
        assert_eq!(row(&mut state), "t19");
        press(&mut state, "/q");
        assert_eq!(
            state.lines(&report, None, 80, 10)[9].split("  ").next(),
            Some("filter: t1q_"),
            "q is a letter there"
        );
        state.press(KeyCode::Esc.into());
        press(&mut state, "\t\t");
        assert_eq!(row(&mut state), "billing");
        assert!(!state.press(KeyCode::Char('q').into()));
        assert!(!state.press(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL)));
    }

    #[test]
    fn lines_fill_the_screen_and_no_more() {
        let (mut state, report) = (State::default(), report());
        (0..99).for_each(|_| assert!(state.press(KeyCode::Down.into())));
        for (width, height) in [(80, 24), (20, 5), (1, 1), (0, 0)] {
            let lines = state.lines(&report, Some("gone"), width, height);
            assert!(lines.iter().all(|line| line.chars().count() <= width), "{lines:?}");
            assert!(height < 5 || lines.len() == height, "{lines:?}");
        }
        assert!(state.lines(&report, None, 80, 24).iter().any(|line| line.starts_with("t00")), "the last row");
    }
}
