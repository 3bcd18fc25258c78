//! When a certificate needs to be renewed.

use kraftd_base::words::counted;

use super::Certificate;

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;
const WARNING_S: i64 = 14 * DAY_S;

/// The times are in seconds since 1970.
#[derive(Clone, Copy, Debug)]
pub struct Lifetime {
    begin_s: i64,
    end_s: i64,
    is_of_authority: bool,
}

impl Lifetime {
    /// Returns the lifetime of the certificate that expires first.
    pub fn of_chain(chain: &[impl AsRef<[u8]>]) -> Option<Lifetime> {
        let parsed = chain.iter().flat_map(|it| Certificate::parse(it.as_ref()));
        let (depth, first) = parsed.enumerate().min_by_key(|(_, it)| it.expires_at_s())?;
        Some(Lifetime {
            begin_s: first.0.validity().not_before.timestamp(),
            end_s: first.expires_at_s(),
            is_of_authority: depth > 0,
        })
    }

    /// Returns words such as `expires in 3 days`, if it is time for a warning. Programs renew a short-lived certificate
    /// when about a third of its lifetime is left, so its warning begins only after that.
    pub fn warning(self, now_s: i64) -> Option<String> {
        let warning_s = WARNING_S.min((self.end_s - self.begin_s) / 5);
        let expires = match self.end_s - now_s {
            ..0 => "has expired".to_owned(),
            left_s if left_s > warning_s => return None,
            0..HOUR_S => "expires within an hour".to_owned(),
            left_s @ HOUR_S..DAY_S => format!("expires in {}", counted(left_s / HOUR_S, "hour")),
            left_s => format!("expires in {}", counted(left_s / DAY_S, "day")),
        };
        Some(match self.is_of_authority {
            true => format!("is signed by an authority whose certificate {expires}"),
            false => expires,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_comes_two_weeks_early_unless_the_lifetime_is_short() {
        for (days, left_s, expected) in [
            (365, 15 * DAY_S, None),
            (365, 13 * DAY_S, Some("expires in 13 days")),
            (1, 8 * HOUR_S, None),
            (1, 4 * HOUR_S, Some("expires in 4 hours")),
            (1, -1, Some("has expired")),
        ] {
            let lifetime = Lifetime {
                begin_s: -days * DAY_S,
                end_s: 0,
                is_of_authority: false,
            };
            assert_eq!(lifetime.warning(-left_s).as_deref(), expected);
        }
    }
}
