//! Evaluates the conditions of the shipped alerts on one scrape.

const RULES: &str = include_str!("../../../monitoring/alerts.yml");

/// Alerts that need a history of samples or the time of the scrape. Any other rule must be understood.
const NOT_EVALUATED: [&str; 12] = [
    "DelayedDeadLetters",
    "DelayedLateDeliveries",
    "DelayedUnmatchedCancellations",
    "KafkaAuditLog",
    "KafkaCertificateExpiry",
    "KafkaClock",
    "KafkaDiskFullSoon",
    "KafkaUncleanLeaderElection",
    "KafkaUnstableIsr",
    "ShareDeadLetters",
    "ShareDeadLettersDropped",
    // No run has a cluster link.
    "KafkaLinkDegraded",
];

/// The alerts whose condition holds for the metrics of all nodes.
///
/// # Panics
/// If a rule cannot be evaluated.
#[must_use]
pub fn holding(metrics: &str) -> Vec<&'static str> {
    let holds = |rule: &'static str| {
        let name = rule.lines().next().filter(|name| !NOT_EVALUATED.contains(name))?;
        let expression = rule.lines().find_map(|line| line.trim().strip_prefix("expr: "));
        let holds = expression.and_then(|expression| compare(expression, metrics));
        holds.unwrap_or_else(|| panic!("cannot evaluate the alert {name}")).then_some(name)
    };
    RULES.split("- alert: ").skip(1).filter_map(holds).collect()
}

fn compare(expression: &str, metrics: &str) -> Option<bool> {
    if let Some(grouped) = expression.strip_prefix("count by (").and_then(|rest| rest.strip_suffix(')')) {
        // Prometheus has no earlier sample in the first hour, so `unless ... offset 1h` removes nothing.
        let union = grouped.split_once(") (")?.1.strip_suffix(" offset 1h")?.rsplit_once(" unless ")?.0;
        return union.split(" or ").try_fold(false, |holds, term| Some(holds | compare(term, metrics)?));
    }
    if let Some((current, _)) = expression.strip_suffix(" offset 1h").and_then(|rest| rest.split_once(" unless ")) {
        return compare(current, metrics);
    }
    let (rest, threshold) = expression.rsplit_once(' ')?;
    let ((operand, operator), threshold) = (rest.rsplit_once(' ')?, threshold.parse::<f64>().ok()?);
    let holds = match operator {
        ">" => f64::gt,
        "<" => f64::lt,
        "==" => f64::eq,
        "!=" => f64::ne,
        _ => return None,
    };
    Some(values(operand, metrics)?.iter().any(|value| holds(value, &threshold)))
}

/// Grouping is ignored: it changes the labels of the shipped alerts, but not whether one holds.
fn values(operand: &str, metrics: &str) -> Option<Vec<f64>> {
    if let Some((function, argument)) = operand.strip_suffix(')').and_then(|call| call.rsplit_once('(')) {
        let combine = match function.split(' ').next()? {
            "sum" => |a, b| a + b,
            "max" => f64::max,
            _ => return None,
        };
        return Some(values(argument, metrics)?.into_iter().reduce(combine).into_iter().collect());
    }
    if let Some((dividend, divisor)) = operand.split_once(" / ") {
        return Some(values(dividend, metrics)?.iter().zip(values(divisor, metrics)?).map(|(a, b)| a / b).collect());
    }
    let (name, matchers) = operand.split_once('{').unwrap_or((operand, "}"));
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        return None;
    }
    let mut lines: Vec<&str> = metrics
        .lines()
        .filter(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' '])))
        .collect();
    // Prometheus adds the label `job`.
    for matcher in matchers.strip_suffix('}')?.split_terminator(", ").filter(|matcher| !matcher.starts_with("job=")) {
        let (label, wanted) = matcher.split_once('=').filter(|_| !matcher.contains(['!', '*', '(']))?;
        let wanted = wanted.trim_matches(['~', '"']);
        lines.retain(|line| wanted.split('|').any(|value| line.contains(&format!("{label}=\"{value}\""))));
    }
    lines.iter().map(|line| line.rsplit(' ').next()?.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_evaluated_or_rejected() {
        let metrics = "up 1\nup 0\nottla_remote_log_problem_partitions{problem=\"read\"} 2\n";
        assert_eq!(holding(metrics), ["KafkaNodeDown", "KafkaRemoteStorageFailing"]);
        assert_eq!(holding("ottla_delay_problem{topic=\"t\"} 1\n"), ["DelayedDelivery"]);
        assert_eq!(compare("sum(up) != 1", metrics), Some(false));
        assert_eq!(compare("increase(up[5m]) > 0", metrics), None);
        assert_eq!(compare("up > 0 or up < 0", metrics), None);
    }
}
