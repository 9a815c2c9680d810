//! Name, colours and logo for the login page, chosen by the host name. They are public.

use http_listener::{
    Site,
    http::{self, Request, Response},
};
use hyper::StatusCode;
use operation_schema::Problem;
use tenancy::branding::{BrandingRow, of_host};

/// Answers with the branding for the request's host. An unknown host gets the same answer as a host without branding.
pub(crate) async fn show(site: &Site, request: &Request) -> Result<Response, Problem> {
    let branding = of_host(&site.admin, &request.host()).await?;
    let row = BrandingRow::new(branding, "/api/v1/branding/logo".to_owned());
    Ok(http::json(&serde_json::to_value(row)?))
}

pub(crate) async fn logo(site: &Site, request: &Request) -> Result<Response, Problem> {
    let logo = of_host(&site.admin, &request.host()).await?.logo;
    let logo = logo.ok_or_else(|| Problem::not_found("there is no logo"))?;
    Ok(http::whole(StatusCode::OK, "image/png", logo))
}
